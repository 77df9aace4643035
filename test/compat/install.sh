#!/usr/bin/env bash
# Puts the clients of the compatibility matrix that are no dependencies of ours into a directory, and writes there where
# they are (`environment`), for run.sh. What a registry or the machine refuses is named, and its rows are not run.
#
#   bash test/compat/install.sh <directory>
#   bash test/compat/install.sh <directory> streams|flink    only that engine, for the job `long`
#   bash test/compat/install.sh <directory> kafka-suite      only Kafka's own tests and their adapter
#   bash test/compat/install.sh <directory> outbox           only PostgreSQL, PgBouncer and the npm packages, for the job `outbox`
#   bash test/compat/install.sh <directory> commit           only the Java and Python clients, Kafka and its message definitions
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
cache=$1
mkdir -p "$cache"
export DEBIAN_FRONTEND=noninteractive

# quietly <seconds at most> <log> <command...>
quietly() {
  local limit=$1 log=$2
  shift 2
  timeout --kill-after=10 "$limit" "$@" >>"$cache/$log.log" 2>&1
}

missing() { printf '    not installed: %s (%s)\n' "$1" "$2"; }

# Debian's packages, as root or by sudo without a password.
debian() {
  local root=()
  command -v apt-get >/dev/null || return 1
  if [ "$(id -u)" -ne 0 ]; then
    sudo -n true 2>/dev/null || return 1
    root=(sudo -n --preserve-env=DEBIAN_FRONTEND)
  fi
  quietly 120 debian "${root[@]}" apt-get install -y -qq --no-install-recommends "$@" && return
  quietly 120 debian "${root[@]}" apt-get update -qq &&
    quietly 120 debian "${root[@]}" apt-get install -y -qq --no-install-recommends "$@"
}

install_debian() {
  command -v kcat >/dev/null || debian kcat || missing kcat 'apt-get could not install it'
  command -v protoc >/dev/null || debian protobuf-compiler libprotobuf-dev || missing protoc 'apt-get could not install it'
  /usr/bin/python3 -c 'import confluent_kafka' 2>/dev/null || debian python3-confluent-kafka ||
    missing 'librdkafka of Debian' 'apt-get could not install python3-confluent-kafka'
}

install_postgres() {
  compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || debian postgresql || missing PostgreSQL 'apt-get could not install it'
  command -v pgrep >/dev/null || debian procps || missing pgrep 'apt-get could not install procps'
}

install_redis() {
  command -v redis-server >/dev/null || debian redis-server || missing Redis 'apt-get could not install redis-server'
}

install_pgbouncer() {
  [ -x /usr/sbin/pgbouncer ] || debian pgbouncer || missing PgBouncer 'apt-get could not install it'
}

install_python() {
  local python="$cache/python/bin/python"
  if [ ! -x "$python" ]; then
    quietly 180 python python3 -m venv "$cache/python" || { missing 'clients in Python' 'no venv'; return; }
  fi
  quietly 180 python "$python" -m pip install --disable-pip-version-check --only-binary :all: -r drivers/requirements.txt ||
    missing 'clients in Python' "pip could not install them: $cache/python.log"
}

install_java() {
  command -v mvn >/dev/null && command -v javac >/dev/null || { missing 'the Java client' 'no mvn or javac'; return; }
  mkdir -p "$cache/java"
  cp -r java/. "$cache/java/"
  quietly 200 java mvn -q -B -f "$cache/java/pom.xml" compile dependency:copy-dependencies -DincludeScope=runtime ||
    missing 'the Java client' "mvn could not build its driver: $cache/java.log"
}

# install_kafka <directory> <pom>
install_kafka() {
  command -v mvn >/dev/null && command -v javac >/dev/null || { missing 'Apache Kafka' 'no mvn or javac'; return; }
  local home="$cache/$1"
  # Jars of an earlier version must not stay on the class path.
  rm -rf "$home"
  mkdir -p "$home"
  cp "$2" "$home/pom.xml"
  quietly 200 kafka mvn -q -B -f "$home/pom.xml" dependency:copy-dependencies -DoutputDirectory=libs &&
    quietly 60 kafka javac -proc:none -cp "$home/libs/*" -d "$home/classes" kafka/KafkaNodes.java &&
    quietly 60 kafka jar cf "$home/libs/kafka-nodes.jar" -C "$home/classes" . ||
    missing "Apache Kafka ($1)" "see $cache/kafka.log"
}

# Kafka's message definitions, which test/support/kafka-definitions.ts compares ours with.
extract_definitions() {
  local jar
  rm -rf "$cache/kafka-messages"
  for jar in "$cache"/kafka/libs/kafka-{clients,group-coordinator,transaction-coordinator,share-coordinator}-[0-9]*.jar; do
    mkdir -p "$cache/kafka-messages" && (cd "$cache/kafka-messages" && quietly 60 kafka jar xf "$jar" common/message) ||
      { rm -rf "$cache/kafka-messages"; missing "Kafka's message definitions" "see $cache/kafka.log"; return; }
  done
}

install_go() {
  command -v go >/dev/null || { missing 'the Go clients' 'no go'; return; }
  mkdir -p "$cache/go"
  quietly 400 go bash go/build.sh "$cache/go" ||
    missing 'the Go clients' "go could not build their drivers: $cache/go.log"
}

# Into test/compat/node_modules, where the tests resolve it.
install_node() {
  quietly 180 node npm ci --prefix . --ignore-scripts ||
    missing '@platformatic/kafka, NestJS, BullMQ and pg' "npm could not install them: $cache/node.log"
}

# download_jars <directory> <pom> <log>: into libs/, unless they are those of this pom already.
download_jars() {
  cmp -s "$2" "$1/installed.xml" && return
  rm -rf "$1"
  mkdir -p "$1"
  cp "$2" "$1/pom.xml"
  quietly 600 "$3" mvn -q -B -f "$1/pom.xml" dependency:copy-dependencies -DoutputDirectory=libs && cp "$2" "$1/installed.xml"
}

# install_engine <name> <pom>: the engine's jars in libs/, and the test job in classes/.
install_engine() {
  local home="$cache/$1"
  download_jars "$home" "$2" "$1" &&
    quietly 120 "$1" javac -proc:none -cp "$home/libs/*" -d "$home/classes" "engines/$1"/*.java
}

# Kafka and its tests, and in classes/ the adapter and the classes that it patches.
install_kafka_suite() {
  local home="$cache/kafka-suite" sources=(kafka/pom.xml kafka-suite/pom.xml kafka-suite/adapter/*.java)
  local jars="$home/kafka/libs/*:$home/tests/libs/*"
  cat "${sources[@]}" | cmp -s - "$home/classes/sources" && return
  rm -rf "$home/classes"
  download_jars "$home/kafka" kafka/pom.xml kafka-suite &&
    download_jars "$home/tests" kafka-suite/pom.xml kafka-suite &&
    quietly 120 kafka-suite javac -proc:none -cp "$jars" -d "$home/classes/common" kafka-suite/adapter/*.java &&
    quietly 120 kafka-suite java -cp "$jars:$home/classes/common" suite.Patch "$home/classes" &&
    # Connect's tests compile these plugins, and cannot read their sources from a jar.
    (libs=$(realpath "$home/tests/libs") && cd "$home/classes/common" && jar xf "$libs"/connect-runtime-*-test.jar test-plugins) &&
    cat "${sources[@]}" >"$home/classes/sources"
}

case ${2:-} in
  '' | commit) ;;
  streams) install_engine streams kafka/pom.xml; exit ;;
  flink) install_engine flink engines/flink/pom.xml; exit ;;
  kafka-suite) install_kafka_suite; exit ;;
  outbox) install_postgres; install_pgbouncer; install_node; exit ;;
  *) echo "Cannot install $2: expected streams, flink, kafka-suite, outbox or commit" >&2; exit 2 ;;
esac

# One after the other: apt-get takes a lock.
{ install_debian; [ -n "${2:-}" ] || { install_postgres; install_redis; }; } &
install_python &
if [ -z "${2:-}" ]; then
  install_node &
  install_go &
fi
# One after the other: all write to Maven's local repository.
install_java
install_kafka kafka kafka/pom.xml
extract_definitions
if [ -z "${2:-}" ]; then
  install_kafka kafka-3.9 kafka/pom-3.9.xml
  download_jars "$cache/debezium" debezium/pom.xml debezium || missing Debezium "see $cache/debezium.log"
fi
wait

cat >"$cache/environment" <<ENVIRONMENT
export COMPAT_DEBIAN_PYTHON=/usr/bin/python3
export COMPAT_PYTHON=$cache/python/bin/python
export COMPAT_JAVA_TARGET=$cache/java/target
export COMPAT_KAFKA_LIBS=$cache/kafka/libs
export COMPAT_KAFKA_3_LIBS=$cache/kafka-3.9/libs
export COMPAT_DEBEZIUM=$cache/debezium
export COMPAT_GO=$cache/go
ENVIRONMENT
