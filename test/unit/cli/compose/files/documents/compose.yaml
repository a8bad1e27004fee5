services: { a: { image: one, environment: [A=1] } }
---
services: { a: { image: two, environment: [B=2] }, b: { image: three } }
