import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testApp } from './fake-backend.js'

test('containers show the ports that the data path publishes', async (t) => {
  const { app, engine, hostPorts } = testApp()
  t.after(() => app.close())
  const networks = { web: { IPAddress: '10.0.1.5' }, back: { IPAddress: '10.0.2.5' } }
  const exposed = [
    { PrivatePort: 80, Type: 'tcp' },
    { PrivatePort: 90, Type: 'tcp' },
  ]
  const bridged = {
    Id: 'c2',
    Ports: [],
    NetworkSettings: { Networks: { bridge: { IPAddress: '172.17.0.2' } } },
  }
  engine.respond = ({ path }) => {
    if (path === '/containers/json?all=1')
      return {
        status: 200,
        json: [{ Id: 'c1', Ports: exposed, NetworkSettings: { Networks: networks } }, bridged],
      }
    if (path !== '/containers/c1/json') return { status: 404, json: { message: 'No such container: c9' } }
    const Ports = { '80/tcp': null, '90/tcp': null }
    return { status: 200, json: { Id: 'c1', NetworkSettings: { Networks: networks, Ports } } }
  }
  const get = async (path: string) => (await app.inject(path)).json<unknown>()
  assert.equal((await app.inject('/containers/json?all=1')).body, 'from the engine')
  const ports = [
    { protocol: 'tcp', hostPort: 8080, containerPort: 80 },
    { protocol: 'udp', hostPort: 53, containerPort: 5353, hostAddr: '10.9.0.1' },
  ] as const
  for (const { IPAddress } of Object.values(networks)) hostPorts.set(IPAddress, ports)
  const published = { PrivatePort: 80, PublicPort: 8080, Type: 'tcp' }
  assert.deepEqual(await get('/containers/json?all=1'), [
    {
      Id: 'c1',
      Ports: [
        { PrivatePort: 90, Type: 'tcp' },
        { IP: '0.0.0.0', ...published },
        { IP: '::', ...published },
        { IP: '10.9.0.1', PrivatePort: 5353, PublicPort: 53, Type: 'udp' },
      ],
      NetworkSettings: { Networks: networks },
    },
    bridged,
  ])
  assert.deepEqual(await get('/containers/c1/json'), {
    Id: 'c1',
    NetworkSettings: {
      Networks: networks,
      Ports: {
        '80/tcp': [
          { HostIp: '0.0.0.0', HostPort: '8080' },
          { HostIp: '::', HostPort: '8080' },
        ],
        '90/tcp': null,
        '5353/udp': [{ HostIp: '10.9.0.1', HostPort: '53' }],
      },
    },
  })
  assert.equal((await app.inject('/containers/c9/json')).body, '{"message":"No such container: c9"}\n')
})
