x-logging: &logging { driver: json-file, options: { max-size: 10m } }
x-a: &a { image: a, environment: { FROM: a, A: 1 } }
x-b: &b { image: b, restart: always, environment: { FROM: b } }
services:
  one: { <<: [*a, *b], logging: *logging }
  two: { <<: *b, image: own, x-note: { anything: goes }, logging: *logging }
  three:
    <<: *a
    environment: &env
      FROM: three
    labels: *env
