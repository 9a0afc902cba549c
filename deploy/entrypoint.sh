#!/bin/sh
# The entry point of the image. Under the names redis-server and valkey-server, it stands in for those programs.
#
#     the command                      what runs
#     none, or options                 a node with the image's configuration file and these options
#     a configuration file, options    a node with that file
#     doctor, backup, --version ...    ringslot with these arguments
#     ringslot ...                     the same as without the first word
#     redis-server, valkey-server ...  a node with the defaults of the images of Redis and Valkey: no file, no protected mode
#     any other program                that program
#
# No node that is started here runs as root.
set -eu
# Files of the node may have passwords in them.
umask 077

# Runs ringslot. Root first gives the volume to the user ringslot, and becomes that user.
run_as_user() {
    if [ "$(id -u)" = 0 ]; then
        # A file in the volume may be mounted read-only. The node reports it if it cannot write what it needs.
        chown -R -f ringslot:ringslot /data || true
        exec setpriv --reuid ringslot --regid ringslot --clear-groups ringslot "$@"
    fi
    if [ -d /data ] && [ ! -w /data ]; then
        echo "The user $(id -u) cannot write to /data. To keep data there, give the directory to that user. Or start the" \
            "container as root (user: root, or --user root): it then gives /data to the user 999, and runs as that user." >&2
    fi
    exec ringslot "$@"
}

# Runs a node, or one of the subcommands.
run_ringslot() {
    case "${1-}" in
        -v | --version | -h | --help | --check-system) exec ringslot "$@" ;;
        backup | check | doctor | drain | export | health | init | mirror | promote | rebalance | restore | status) exec ringslot "$@" ;;
        cluster) run_as_user "$@" ;;
    esac
    # The image of Valkey takes options from this variable, and a password may be among them.
    set -f
    # shellcheck disable=SC2086
    run_as_user "$@" ${VALKEY_EXTRA_FLAGS-}
}

run_with_image_file() {
    case "${1:---}" in
        - | -v | --version | -h | --help | --check-system) ;;
        -*) set -- /etc/ringslot/ringslot.conf "$@" ;;
    esac
    run_ringslot "$@"
}

# The image's file is not read here, because `--save 60 1` would add to its rules and not replace them.
run_as_redis_server() {
    # The image itself does not set this variable, so that `ringslot` alone keeps its protected mode.
    RINGSLOT_DEFAULTS="protected-mode no
${RINGSLOT_DEFAULTS-}"
    export RINGSLOT_DEFAULTS
    run_ringslot "$@"
}

# Tells a program from a subcommand and from a configuration file. Files that are mounted from Windows are all executable.
is_program() {
    case "$1" in
        "" | -* | *.conf | backup | check | cluster | doctor | drain | export | health | init | mirror | promote | rebalance | restore | status) false ;;
        *.sh) true ;;
        */*) [ -f "$1" ] && head -c 4 "$1" | grep -qa -e '^#!/' -e '^#! /' -e '^.ELF' ;;
        *) command -v "$1" >/dev/null ;;
    esac
}

case "${0##*/}" in
    redis-server | valkey-server) run_as_redis_server "$@" ;;
esac
case "${1-}" in
    redis-server | valkey-server) shift && run_as_redis_server "$@" ;;
    redis-sentinel | valkey-sentinel) exec ringslot --sentinel ;;
    ringslot | /usr/local/bin/ringslot) shift && run_with_image_file "$@" ;;
    sh | /bin/sh)
        # Debian's sh would stay the first process and ignore SIGTERM, so the node would be killed without a last snapshot.
        # bash replaces itself with the last command of a script. With these options, its `echo` is that of sh.
        case "${2-} ${3-}" in
            -*c\ *redis-server* | -*c\ *valkey-server*) shift && exec bash --posix -O xpg_echo "$@" ;;
        esac
        ;;
esac
if is_program "${1-}"; then
    exec "$@"
fi
run_with_image_file "$@"
