import { int, int64, stringMap, text, texts } from '../../../model/spec/schema.js'
import { responseStruct, nullable, optional, time } from '../response.js'
import { ImageConfigSchema } from './container-config.js'

/** Schemas of the engine's image responses. A field is required only if every supported engine sends it. */

const names = {
  RepoTags: nullable(texts('References of the image, such as `busybox:latest`.')),
  RepoDigests: nullable(texts('References by digest. Only for images that were pulled or pushed.')),
}

export const ImageSummarySchema = responseStruct(
  'ImageSummary',
  {
    Id: text('ID of the image: the digest of its configuration or manifest.'),
    ParentId: text('ID of the parent image. Empty unless the image was built on this host.'),
    ...names,
    Created: int64('Unix time when the image was created.'),
    Size: int64('Size of all layers, in bytes.'),
    SharedSize: int64('Size of the layers that other images share, in bytes. -1 means not computed.'),
    Labels: nullable(stringMap('Labels of the image.')),
    Containers: int('Number of containers that use the image. -1 means not computed.'),
  },
  'An image in a list.',
)

const RootFsSchema = responseStruct(
  'RootFs',
  {
    Type: text('Always `layers`.'),
    Layers: optional(nullable(texts('Digests of the layers, the lowest first.'))),
  },
  'The layers of an image.',
)

export const ImageInspectSchema = responseStruct(
  'ImageInspect',
  {
    Id: text('ID of the image: the digest of its configuration or manifest.'),
    ...names,
    Comment: optional(nullable(text('Comment of the author.'))),
    Created: optional(nullable(time('Time when the image was created.'))),
    Author: optional(nullable(text('Author of the image.'))),
    Config: nullable(ImageConfigSchema),
    Architecture: text('CPU architecture, such as `amd64`.'),
    Variant: optional(nullable(text('Variant of the CPU, such as `v7`.'))),
    Os: text('Operating system, such as `linux`.'),
    Size: int64('Size of all layers, in bytes.'),
    RootFS: RootFsSchema,
  },
  'Details of an image.',
)

export const ImageDeleteItemSchema = responseStruct(
  'ImageDeleteItem',
  {
    Untagged: optional(text('Reference that was removed.')),
    Deleted: optional(text('ID of the image or layer that was deleted.')),
  },
  'A removed reference, or a deleted image.',
)
