services:
  jellyfin:
    image: jellyfin/jellyfin
    user: 1000:1000
    network_mode: host
    group_add: ['122']
    devices: ['/dev/dri/renderD128:/dev/dri/renderD128']
    volumes:
      - /path/to/config:/config
      - { type: bind, source: /path/to/media, target: /media }
      - { type: bind, source: /path/to/fonts, target: /usr/local/share/fonts/custom, read_only: true }
    restart: 'unless-stopped'
    extra_hosts: ['host.docker.internal:host-gateway']
  vpn:
    image: qmcgaw/gluetun
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun:/dev/net/tun]
    sysctls: { net.ipv4.conf.all.src_valid_mark: 1 }
  torrent:
    {
      image: linuxserver/qbittorrent,
      network_mode: 'service:vpn',
      depends_on: [vpn],
      environment: [PUID=1000, TZ=Etc/UTC],
    }
