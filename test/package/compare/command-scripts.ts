/**
 * Commands that lead the last release and this checkout through the same states. `$B` is the connection flag, and `$J` adds `--output json` to it. `$URL`
 * is the broker's schema registry. What follows `<` is the input.
 */
const lines = (text) => text.trim().split(/\s*\n\s*/)

export const FILES = {
  'a.avsc': '{"type":"record","name":"R","fields":[{"name":"id","type":"long"}]}',
  'b.avsc': '{"type":"record","name":"R","fields":[{"name":"id","type":"boolean"}]}',
  'bad.avsc': '{"type":"record"}',
  secret: 's'.repeat(40),
}

export const RUNNING = lines(`
    topic list $J
    topic create events --partitions 2 --config retention.ms=-1 $J
    topic create events $J
    topic create events --if-not-exists $J
    topic create bad/name $J
    topic create wide --replication-factor 3 $J
    topic create odd --config no.such=1 $J
    topic create spare $J
    produce events --partition 0 -k : -H source=web $B < a:1
    produce events --partition 0 $B < é👍
    produce events --partition 9 $B < a
    topic list $J
    topic describe events $J
    topic describe missing $J
    topic alter spare --partitions 3 $B
    topic alter events --partitions 1 $B
    topic alter spare --config retention.ms=x $B
    topic alter spare --config retention.ms=720000000 $B
    topic elect events $J
    group list $J
    group describe missing $J
    group delete missing --yes $B
    topic delete spare --yes $B
    topic delete spare --yes $B
    topic delete missing --yes $B
    cluster describe $J
    cluster quorum $J
    topic list --no-such-flag $J
    produce events --input ndjson $B < {
    consume events --exit-at-end $J
    consume missing --exit-at-end $J
    consume events --group billing --exit-at-end $J
    group list $J
    group describe billing $J
    group seek billing --to-earliest --topic events --dry-run $J
    group delete billing --yes $B
    broker list $J
    broker describe 9 $J
    cluster health $J
    cluster features $J
    topic trim events --before 7d --dry-run $J
    transaction list $J
    transaction describe missing $J
    backup saved $J
    restore saved --verify-only $J
    restore saved --prefix copy- $J
    restore missing $J
    queue list $J
    queue configure mailer --from beginning $B
    queue describe missing $J
    quota set --user shop --produce 10MiB $B
    quota list $J
    quota remove --user shop $B
    user set shop $B < a-long-password
    user list $J
    user delete missing $B
    acl list $J
    token create web --topic events --secret-file secret
    token create web --topic events --lifetime 2d --secret-file secret
    config explain num.partitions --output json
    config explain no.such --output json
    schema register typed-value a.avsc $J
    schema register typed-value b.avsc $J
    schema register other bad.avsc $J
    schema check typed-value a.avsc $B
    schema check typed-value b.avsc $B
    schema list $J
    schema get typed-value $J
    schema get missing $J
    schema configure typed-value --policy lenient $J
    topic create typed $J
    produce typed --encode $B < {"id":9223372036854775807}
    produce typed --encode $B < {"id":"a"}
    consume typed --exit-at-end --decode $J
    schema delete typed-value --yes $B
    kv put config/mode fast --if-revision 0 $B
    kv put config/mode slow --if-revision 0 $B
    kv get config/mode $J
    kv get missing $J
    kv list $J
    kv delete config/mode --if-value slow $B
    kv locks $J
    kv leases $J
    lock nightly $B -- false
    cluster config $J
    cluster balance $J
    cluster storage events $J
    cluster restore-point $J
    kv put session/a here --ttl 1h $B
    kv put session/a late --if-token 1 $B
    kv delete session/a $B
    cluster restore-points $J
    cluster restore-points pin $J
    cluster claim-bucket --yes $B
    restore --from-bucket --rehearse $J
    restore saved --prefix short- --config retention.ms=-1 $J
    salvage $J
    salvage missing.set-aside --topic saved $J
    salvage data/events-0 --topic salvaged --dry-run $J
    salvage data/events-0 --topic salvaged --from-offset 1 $J
    schema import not-a-url --dry-run $J
    schema register imported a.avsc $J
    schema import $URL --prefix imported --dry-run $J
    mirror status $J
    mirror status missing $J
    mirror failover missing --yes $J
    token create web --topic events --key ada --secret-file secret
    token create web --key ada --secret-file secret
    queue create jobs --partitions 1 --order-by-key --deduplication-window 1m $B
    queue create jobs $B
    queue create bad,name $B
    queue configure jobs --no-adaptive-prefetch $B
    produce jobs -k : $B < a:1
    produce jobs -k : $B < b:2
    queue jobs jobs $J
    queue jobs jobs --state waiting --after jobs:0:0 --limit 1 $J
    queue jobs missing $J
    queue cancel jobs jobs:0:0 $B
    queue cancel jobs jobs:0:9 $B
    queue cancel jobs first $B
    queue describe jobs $J
    queue list $J
    queue dead-letters jobs $J
    queue redrive jobs --yes $B
    queue delete jobs --yes $B
    quota set --ip 192.0.2.1 --connections 10 $B
    quota set --user shop --mutations 5 $B
    quota list $J
    quota remove --default-ip $B
    restore saved --prefix plain- --skip schemas $J
`)

/** A mirror has copied `copied` from the broker that `$S` names, and still runs. `$REVERSED` swaps the two brokers. */
export const MIRRORED = lines(`
    mirror status $J
    mirror verify main $S $J
    mirror failover main --dry-run $J
    mirror switch main --dry-run $S $J
    mirror switch main $S $J
    mirror resync main --dry-run $S $J
    topic describe copied $J
    mirror return back --dry-run $REVERSED --output json
    mirror return back --yes $REVERSED --output json
`)

export const STOPPED = lines(`
    dump data/events-0/00000000000000000000.log --records --output json
    dump missing.log --output json
    verify missing --output json
`)

/** The last byte of the segment of `events-0` has changed. */
export const DAMAGED = lines(`
    dump data/events-0/00000000000000000000.log --output json
    verify data
`)

/** One of three brokers runs, but clients cannot reach it. */
export const UNREACHABLE = lines(`
    cluster health $B
`)

/** Of three brokers, one has stopped, which had the only replica of `single`. */
export const DEGRADED = lines(`
    topic list $J
    topic describe single $J
    topic elect single $J
    topic elect single --unclean --yes $J
    topic create wide --replication-factor 4 $J
    cluster health $B
    topic elect --all-topics --unclean --yes $J
`)
