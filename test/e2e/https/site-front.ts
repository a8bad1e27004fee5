import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { cachedFile } from '../../lib/runner/cache.js'
import { newImportedRoot, newServerPem } from '../../lib/fakes/certificates.js'
import { eventually } from '../../lib/eventually.js'
import { unpackDebs } from '../../lib/images/packages.js'
import type { SiteBed } from '../../lib/labs/site-bed.js'

/** The addresses of a CDN, from which it takes turns to connect, and that of a load balancer. */
export const front = {
  cdn: '10.201.0.240',
  otherEdge: '10.201.0.241',
  edges: '10.201.0.240/31',
  balancer: '10.201.0.242',
}

/** Starts nginx outside the swarm: as a CDN that redirects all to HTTPS, and as a balancer with the PROXY protocol. */
export async function startFront(bed: SiteBed): Promise<void> {
  const { outside } = bed.swarm.hosts
  const tree = cachedFile('nginx-stream', [], (scratch) =>
    unpackDebs(['nginx', 'libnginx-mod-stream'], scratch),
  )
  const path = (name: string) => join(bed.via.dir, `nginx.${name}`)
  const upstream = `upstream swarm { ${bed.addresses.map((address) => `server ${address}:443;`).join(' ')} }`
  const directories = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${path(name)};`,
  )
  writeFileSync(path('pem'), newServerPem(newImportedRoot(), ['edge.test']))
  writeFileSync(
    path('conf'),
    `load_module ${tree}/usr/lib/nginx/modules/ngx_stream_module.so;
    daemon off; master_process off; pid ${path('pid')}; events {}
    http {
      access_log off; ${directories.join(' ')} ${upstream}
      split_clients $request_id $edge { 50% ${front.cdn}; * ${front.otherEdge}; }
      server { listen ${front.cdn}:80; return 301 https://$host$request_uri; }
      server {
        listen ${front.cdn}:443 ssl; ssl_certificate ${path('pem')}; ssl_certificate_key ${path('pem')};
        location / {
          proxy_pass https://swarm; proxy_bind $edge; proxy_ssl_server_name on; proxy_ssl_name $host;
          proxy_set_header Host $host; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
        }
      }
    }
    stream {
      ${upstream}
      server { listen ${front.balancer}:443; proxy_pass swarm; proxy_bind ${front.balancer}; proxy_protocol on; }
    }`,
  )
  for (const address of [front.cdn, front.otherEdge, front.balancer])
    outside.run(`ip addr add ${address} dev lo`)
  const nginx = outside.spawn('nginx', join(tree, 'usr/sbin/nginx'), ['-e', 'stderr', '-c', path('conf')])
  await eventually(
    'nginx',
    async () => !nginx.running || outside.exec('curl', '-sS', '--noproxy', '*', front.cdn),
  )
  nginx.assertRunning()
}
