#!/usr/bin/env bash
# Runs inside the machine that unit.long.test.ts boots, and prints what it observes.
set -euo pipefail
export HOME=/root
trap 'journalctl --no-pager --unit millrace | tail -n 20' ERR

show() { systemctl show millrace --value --property "$1"; }
healthy() { timeout 180 sh -c 'until millrace cluster health -b 127.0.0.1:9092 >/dev/null 2>&1; do sleep 1; done'; }
client() { millrace "$@" -b 127.0.0.1:9092 --connect-timeout 30s 2>/dev/null; }

version() { client broker list -o json | grep -o '"version": *"[^"]*"' | cut -d '"' -f 4; }

systemctl start millrace
healthy
client topic create events >/dev/null
echo kept | client produce events >/dev/null
echo "installed: $(version)"
# The machine has no network, so the packages are in npm's cache.
(cd /root && npm_config_offline=true timeout 300 bash -e upgrade.sh >upgrade.log 2>&1 || tail upgrade.log)
echo "upgraded: $(version)"

pid=$(show MainPID)
echo "user: $(stat --format %U "/proc/$pid")"
grep -E '^(CapEff|NoNewPrivs|Seccomp):' "/proc/$pid/status" | xargs

kill -KILL "$pid"
healthy
echo "after SIGKILL: $(client consume events --from beginning --count 1), restarts: $(show NRestarts)"
systemctl stop millrace
echo "stop: $(show Result)"

mkdir /etc/systemd/system/millrace.service.d
printf '[Service]\nEnvironment=PROCESSES=2\n' >/etc/systemd/system/millrace.service.d/override.conf
systemctl daemon-reload
systemctl start millrace
healthy
for _ in $(seq 60); do
  count=$(client broker list | wc -l)
  if [ "$count" -eq 2 ]; then break; fi
  sleep 1
done
echo "brokers of two processes: $count"
systemctl stop millrace

echo 'num.partitions=many' >>/etc/millrace/broker.properties
systemctl start millrace
timeout 60 sh -c 'until systemctl is-failed --quiet millrace; do sleep 1; done'
# Longer than RestartSec.
sleep 7
echo "bad setting: $(show ActiveState), status: $(show ExecMainStatus), restarts: $(show NRestarts)"
