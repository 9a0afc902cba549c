"""A small client of the Redis protocol, so that the measurements need no package."""

import socket
import sys
from typing import Any


def encode(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


def expect_lines(link: socket.socket, count: int) -> None:
    """Reads so many one-line replies, and ends the program if one is an error."""
    while count > 0:
        data = link.recv(1 << 20)
        if not data:
            sys.exit("the server closed the connection")
        if data.startswith(b"-") or b"\n-" in data:
            sys.exit("error reply: " + data[:200].decode(errors="replace"))
        count -= data.count(b"\n")


class Link:
    """A connection that sends one command at a time."""

    def __init__(self, port: int, seconds: float = 5) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), seconds)
        self.file = self.socket.makefile("rb")

    def call(self, *words: str) -> Any:
        """Returns the reply: text, an integer or a list. An error is text that begins with '-'."""
        self.socket.sendall(encode(*(word.encode() for word in words)))
        return self.read()

    def read(self) -> Any:
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("closed")
        kind, rest = line[:1], line[1:-2].decode()
        if kind == b"$":
            return self.file.read(int(rest) + 2)[:-2].decode() if rest != "-1" else None
        if kind == b"*":
            return [self.read() for _ in range(int(rest))]
        if kind == b":":
            return int(rest)
        return f"-{rest}" if kind == b"-" else rest

    def __enter__(self) -> "Link":  # noqa: PYI034 (Python 3.10 has no typing.Self)
        return self

    def __exit__(self, *_: object) -> None:
        self.file.close()
        self.socket.close()
