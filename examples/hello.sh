#!/bin/sh
# hello.sh — the worker of hello.c in shell: lines are matched, not parsed, which works because brood writes them without spaces.
eval "exec 3<&$BROOD_CHANNEL_FD 4>&$BROOD_CHANNEL_FD"
delay_ms=$(( $(od -An -N2 -tu2 /dev/urandom) % 5000 + 1 ))

# Says hi in the background, without the channel.
greet() {
    while :; do
        echo "$BROOD_NAME says hi!"
        sleep "$((delay_ms / 1000)).$(printf %03d $((delay_ms % 1000)))"
    done 3<&- 4>&-
}

greet_again() {
    [ -z "$greeter" ] || kill "$greeter"
    greet &
    greeter=$!
}

number_of() { # prints the number for the key $1 in $line
    printf '%s\n' "$line" | sed -n "s/.*\"$1\":\([0-9]*\).*/\1/p"
}

# With an empty IFS and -r, `read` returns the line unchanged.
greet_again
while IFS= read -r line <&3; do
    case $line in
    '{"type":"message"'*)
        crashing=
        case $line in *'"type":"crash"'*) crashing=',"crashing":true' ;; esac
        case $line in
        '{"type":"message","id":'*)
            id=${line#'{"type":"message","id":'}
            body="{\"name\":\"$BROOD_NAME\",\"pid\":$$,\"delay_ms\":$delay_ms$crashing}"
            echo "{\"type\":\"reply\",\"id\":${id%%,*},\"body\":$body,\"state\":{\"delay_ms\":$delay_ms}}" >&4
            ;;
        esac
        [ -z "$crashing" ] || kill -ABRT $$
        ;;
    '{"type":"begin_handoff"'* | '{"type":"resolve_conflict","id":'*)
        echo "$BROOD_NAME hands off its delay of $delay_ms ms"
        echo "{\"type\":\"resume\",\"state\":{\"delay_ms\":$delay_ms}}" >&4
        ;;
    '{"type":"end_handoff"'*)
        delay_ms=$(number_of delay_ms)
        echo "$BROOD_NAME continues with a delay of $delay_ms ms"
        greet_again
        ;;
    esac
done
echo "the channel is closed" >&2
exit 1
