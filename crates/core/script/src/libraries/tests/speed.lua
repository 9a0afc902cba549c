-- Calls the function named by ARGV[1] ARGV[2] times, with values like those of a job queue. The JSON text has 1 KB.
local job = {
    id = 'job:1234567', name = 'send-email', timestamp = 1766180000123, delay = 0, priority = 5, progress = 0.75,
    failed = false, opts = {removeOnComplete = true, backoff = {type = 'exponential', delay = 1000}, jobId = 'abc-123'},
    data = {
        to = 'someone@example.com', subject = 'Hello there, this is a subject', tags = {'a', 'b', 'new-user', 'campaign-7'},
        user = {first = 'Ann', last = 'Example', age = 42, city = 'Springfield', street = 'Evergreen Terrace 742'},
        text = 'Lorem ipsum dolor sit amet, consectetur adipiscing elit, sed do eiusmod tempor incididunt ut labore et ' ..
            'dolore magna aliqua. Ut enim ad minim veniam.',
    },
    parent = {id = 'parent:99', queue = 'bull:mails'}, returnvalue = cjson.null, stacktrace = {},
    sizes = {1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 1.5, 2.25}, processedOn = 1766180001000, finishedOn = 1766180002000,
}
local arguments = {
    'bull:queue:', 'wait', 'active', 1766180000123, 5, true, 'job-name', '{"data":1}', 100, 0.5, 'token', 30000, 'x', 'y',
    -1, 70000, false, 'last', 'a', 'b',
}
local json, packed, array = cjson.encode(job), cmsgpack.pack(unpack(arguments)), cmsgpack.pack(arguments)
local quoted = cjson.encode(json)
local work, calls = ARGV[1], tonumber(ARGV[2])
local encode, decode, pack, unpack = cjson.encode, cjson.decode, cmsgpack.pack, cmsgpack.unpack
local record, tobit, small = struct.pack, bit.tobit, {1}
if work == 'encode' then for _ = 1, calls do encode(job) end
elseif work == 'decode' then for _ = 1, calls do decode(json) end
elseif work == 'encode JSON' then for _ = 1, calls do encode(json) end
elseif work == 'decode JSON' then for _ = 1, calls do decode(quoted) end
elseif work == 'pack' then for _ = 1, calls do pack(arguments) end
elseif work == 'unpack' then for _ = 1, calls do unpack(packed) end
elseif work == 'unpack array' then for _ = 1, calls do unpack(array) end
elseif work == 'small encode' then for _ = 1, calls do encode(small) end
elseif work == 'small decode' then for _ = 1, calls do decode('[1]') end
elseif work == 'struct' then for i = 1, calls do record('>I4s', i, 'abc') end
elseif work == 'bit' then for i = 1, calls do tobit(i) end
end
