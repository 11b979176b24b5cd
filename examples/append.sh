#!/bin/sh
# Writes each line of its input into the chain, exactly once: journalctl -f | append.sh TOPIC [SOCKET]
#
# Each line gets a key of its own. If the node does not answer, the same request is sent again: with the same key it is written once.
topic=${1:?append.sh TOPIC [SOCKET]}
socket=${2:-/run/hypernode/api.sock}

[ -S "$socket" ] || { echo "$socket: there is no node" >&2 && exit 1; }

# Quotes, backslashes and control characters have a meaning in JSON.
escape() {
    printf '%s\n' "$1" | LC_ALL=C sed 's/[\\"]/\\&/g' |
        LC_ALL=C awk '{ for (code = 1; code < 32; code++) gsub(sprintf("%c", code), sprintf("\\\\u%04x", code)); print }'
}

number=0 result=0 return=$(printf '\r') mark=$(printf '\357\273\277')
# The last line may lack its end.
while IFS= read -r line || [ -n "$line" ]; do
    number=$((number + 1))
    case $line in "$(printf '\377\376')"* | "$(printf '\376\377')"*)
        echo "this is UTF-16: pass it through iconv -f utf-16 -t utf-8" >&2 && exit 1 ;;
    esac
    # Windows puts these around lines.
    line=${line%"$return"} && line=${line#"$mark"}
    [ -n "$line" ] || continue
    key=$(cat /proc/sys/kernel/random/uuid)
    body="{\"topic\": \"$(escape "$topic")\", \"content\": \"$(escape "$line")\"}"
    while :; do
        answer=$(curl -s -w ' %{http_code}' --unix-socket "$socket" -H "Idempotency-Key: $key" -d "$body" http://node/v1/records)
        case ${answer##* } in
        200) break ;;
        429) ;; # The quota: there is room again later.
        4*) printf 'line %s is not written: %s\n' $number "${answer% *}" >&2 && result=1 && break ;;
        esac
        sleep 1
    done
done
exit $result
