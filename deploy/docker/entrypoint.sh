#!/bin/sh
# Runs `millrace` with the container's arguments. Testcontainers replaces those with a shell command, and keeps the entry point.
case $1 in
  sh | bash | /*) exec "$@" ;;
  *) exec millrace "$@" ;;
esac
