# Run a new, empty PostgreSQL server until standard input is closed, and then delete its files.
# The instance holds the other end of standard input, so the server ends even if the instance is killed.
# Arguments: PROGRAM_DIRECTORY WORK_DIRECTORY SUPERUSER MAX_MEMORY_KIB [SERVER_OPTION...]
programs=$1 directory=$2 superuser=$3
ulimit -c 0
ulimit -d "$4"
shift 4
trap 'rm -rf -- "$directory"' EXIT
# A service manager signals every process at once. The files must still be deleted.
trap '' TERM

"$programs/initdb" --pgdata "$directory/data" --username "$superuser" --auth trust --encoding UTF8 --locale C.UTF-8 \
    --wal-segsize 1 --no-sync >/dev/null || exit
"$programs/postgres" -D "$directory/data" -k "$directory" "$@" &
server=$!

exec 3<&0
{
    read -r _ <&3
    # The server ignores the signal until it has installed its handler.
    while kill -QUIT "$server"; do sleep 1; done
} &
watcher=$!
wait "$server"
kill -KILL "$watcher"
