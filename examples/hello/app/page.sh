#!/bin/sh
if visit=$(psql -Atqc 'insert into visits default values returning id'); then
  printf 'Content-Type: text/plain\r\n\r\nHello, visitor %s\n' "$visit"
else
  printf 'Status: 503 Service Unavailable\r\n\r\n'
fi
