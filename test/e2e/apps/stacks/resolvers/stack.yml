version: '3.8'
services:
  client:
    image: resolvers
    init: true
    # A second attempt would hide a lost query.
    command: sh -c 'echo "options attempts:1" >>/etc/resolv.conf && exec sleep infinity'
    networks:
      default:
        aliases: [client.internal]
    deploy: { mode: global }
