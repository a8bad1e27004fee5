import { createHash } from 'node:crypto'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { Type } from 'typebox'
import { SwarmError } from '../../../../model/errors.js'
import { Shape } from '../../../../model/shape.js'
import { readTar, tarFile, writeTar } from '../../tar.js'
import type { SimWorld } from '../world.js'
import { failure, json, type SimResponse } from './response.js'

const manifestShape = new Shape(
  Type.Tuple([Type.Object({ Config: Type.String(), RepoTags: Type.Array(Type.String()) })]),
)
const configShape = new Shape(Type.Object({ simulatedId: Type.String() }))

/**
 * Handles `docker save` and `docker load` when skepd copies images between simulated nodes. Clients cannot call these,
 * because the archives are well-formed but have no real content.
 * @returns undefined for any other call.
 */
export function handleArchiveCall(
  world: SimWorld,
  path: string,
  archive: Readable | undefined,
): Promise<SimResponse> | undefined {
  if (path.startsWith('/images/load') && archive !== undefined) return load(world, archive).catch(failure)
  const [, name] = /^\/images\/(.+)\/get$/.exec(path) ?? []
  return name === undefined ? undefined : Promise.resolve(save(world, name))
}

function save(world: SimWorld, name: string): SimResponse {
  const image = world.images.find(name)
  if (image === undefined) return json({ message: `No such image: ${name}` }, 404)
  const layer = `the layer of ${image.id}`
  const diffId = `sha256:${createHash('sha256').update(layer).digest('hex')}`
  const config = JSON.stringify({ simulatedId: image.id, rootfs: { type: 'layers', diff_ids: [diffId] } })
  const configPath = `blobs/sha256/${createHash('sha256').update(config).digest('hex')}`
  const manifest = JSON.stringify([{ Config: configPath, RepoTags: image.tags, Layers: ['layer.tar'] }])
  const files = [tarFile(configPath, config), tarFile('layer.tar', layer), tarFile('manifest.json', manifest)]
  return { status: 200, contentType: 'application/x-tar', stream: writeTar(files) }
}

async function load(world: SimWorld, archive: Readable): Promise<SimResponse> {
  const files = new Map<string, string>()
  for await (const { name, size, content } of readTar(archive)) {
    // A large file must belong to a real image, not a simulated one. Reject it before it exhausts memory.
    if (size > 1 << 20) throw realImage()
    files.set(name, await text(Readable.from(content)))
  }
  const manifest: unknown = JSON.parse(files.get('manifest.json') ?? 'null')
  if (!manifestShape.validate(manifest)) throw realImage()
  const [{ Config, RepoTags }] = manifest
  const config: unknown = JSON.parse(files.get(Config) ?? 'null')
  if (!configShape.validate(config)) throw realImage()
  const { images, env } = world
  const image = images.find(config.simulatedId) ?? {
    id: config.simulatedId,
    createdAtMs: env.nowMs(),
    tags: [],
    digests: [],
  }
  images.restore(image)
  for (const tag of RepoTags) images.tag(image, tag)
  return json({ stream: `Loaded image ID: ${image.id}\n` })
}

function realImage(): SwarmError {
  return new SwarmError('Unimplemented', 'the simulated engine cannot load a real image')
}
