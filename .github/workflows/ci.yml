name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
    inputs:
      jobs:
        description: Jobs or shards of .ci/run
        default: commit compat kafka chaos mutants sweeps package nodes long soak

permissions:
  contents: read

jobs:
  plan:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      shards: ${{ steps.list.outputs.shards }}
      node: ${{ steps.list.outputs.node }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        shell: bash
        env:
          NAMES: ${{ inputs.jobs || (github.event_name == 'schedule' && 'all') || 'commit' }}
        run: |
          read -ra names <<<"$NAMES"
          # The job `kubernetes` needs Debian with cgroup v1, which no hosted runner has.
          shards=$(bash .ci/run list "${names[@]}" | jq -Rnc '[inputs | select(startswith("kubernetes-") | not)]')
          echo "shards=$shards" >>"$GITHUB_OUTPUT"
          echo "node=$(bash scripts/with-node.sh --version image)" >>"$GITHUB_OUTPUT"

  systems:
    name: Quick tests on ${{ matrix.system }}
    needs: plan
    runs-on: ${{ matrix.system }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        system: [macos-latest, windows-latest, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ needs.plan.outputs.node }}
      - run: npm install
      - run: npm test

  run:
    name: ${{ matrix.shard }}
    needs: plan
    runs-on: ubuntu-latest
    timeout-minutes: ${{ matrix.shard == 'soak-1' && 160 || 90 }}
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(needs.plan.outputs.shards) }}
    steps:
      - uses: actions/checkout@v5
        with:
          # The release gate builds earlier commits.
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ needs.plan.outputs.node }}
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: '21'
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      # Kafka's tests run in network namespaces, which Ubuntu denies to ordinary users.
      - if: startsWith(matrix.shard, 'kafka-')
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: bash .ci/run "$NAME"
        env:
          NAME: ${{ matrix.shard }}
