#!/bin/sh
# conda-forge's Traefik stands in for a newer one, and would not start with this flag.
for arg; do
  shift
  case $arg in *.aliasheadersstrategy=*) ;; *) set -- "$@" "$arg" ;; esac
done
exec traefik "$@"
