import { Type } from 'typebox'
import { int, int64, list, text } from '../../../model/spec/schema.js'
import { responseStruct, nullable } from '../response.js'
import { filtersArgument, flagArgument, operation } from '../operation.js'
import { ImageDeleteItemSchema, ImageInspectSchema, ImageSummarySchema } from './image.js'
import { progressResponse, tarResponse, tarBody } from './operation.js'
import { registryAuth } from './registry.js'
import { relayedRoutes } from './routes.js'

const ImagePruneResultSchema = responseStruct(
  'ImagePruneResult',
  {
    ImagesDeleted: nullable(list(ImageDeleteItemSchema, 'Removed references and deleted images.')),
    SpaceReclaimed: int64('Freed disk space, in bytes.'),
  },
  'The images that a prune removed.',
)

const params = Type.Object({
  id: Type.String({ description: 'Reference or ID of the image, such as `busybox:latest`.' }),
})

const platform = text('Platform: `os[/arch[/variant]]`.')

export const imageOperations = {
  imageList: operation({
    route: 'GET /images/json',
    role: 'admin',
    tag: 'Image',
    id: 'ImageList',
    summary: 'List images',
    description: 'Lists the images of this host.',
    query: {
      all: flagArgument('Include intermediate images.'),
      filters: filtersArgument('`before`, `dangling`, `label`, `reference`, `since`, `until`'),
      'shared-size': flagArgument('Compute `SharedSize`.'),
    },
    responses: { 200: { description: 'The images.', schema: list(ImageSummarySchema) } },
    errors: [400, 500],
  }),
  imageCreate: operation({
    route: 'POST /images/create',
    role: 'admin',
    tag: 'Image',
    id: 'ImageCreate',
    summary: 'Pull an image',
    description:
      'Pulls an image from a registry to this host. The answer ends when the image is complete. The nodes of a service pull its image themselves.',
    query: {
      fromImage: text('Name of the image, with the registry before it unless it is Docker Hub.'),
      tag: text('Tag or digest. Without one, the engine pulls all tags.'),
      platform,
    },
    required: ['fromImage'],
    headers: registryAuth,
    responses: { 200: progressResponse('The engine pulls the image.') },
    errors: [400, 404, 500],
  }),
  imageInspect: operation({
    route: 'GET /images/{id}/json',
    role: 'admin',
    tag: 'Image',
    id: 'ImageInspect',
    summary: 'Inspect an image',
    description: 'Returns the details of an image of this host, such as its command and its layers.',
    params,
    responses: { 200: { description: 'The image.', schema: ImageInspectSchema } },
    errors: [404, 500],
  }),
  imageTag: operation({
    route: 'POST /images/{id}/tag',
    role: 'admin',
    tag: 'Image',
    id: 'ImageTag',
    summary: 'Tag an image',
    description: 'Adds a reference to an image. To push an image, give it one that begins with the registry.',
    params,
    query: {
      repo: text('Name of the new reference.'),
      tag: text('Tag of the new reference. The default is `latest`.'),
    },
    required: ['repo'],
    responses: { 201: 'The image has the new reference.' },
    errors: [400, 404, 409, 500],
  }),
  imagePush: operation({
    route: 'POST /images/{id}/push',
    role: 'admin',
    tag: 'Image',
    id: 'ImagePush',
    summary: 'Push an image',
    description: 'Pushes an image to the registry that its name begins with.',
    params: Type.Object({
      id: Type.String({
        description: 'Name of the image without a tag, such as `registry.example.com/web`.',
      }),
    }),
    query: { tag: text('Tag to push. Without one, the engine pushes all tags.'), platform },
    headers: registryAuth,
    required: ['X-Registry-Auth'],
    responses: { 200: progressResponse('The engine pushes the image.') },
    errors: [400, 404, 500],
  }),
  imageDelete: operation({
    route: 'DELETE /images/{id}',
    role: 'admin',
    tag: 'Image',
    id: 'ImageDelete',
    summary: 'Remove an image',
    description: 'Removes a reference. The image is deleted with its last reference.',
    params,
    query: {
      force: flagArgument('Remove the image even if it has several references or stopped containers use it.'),
      noprune: flagArgument('Keep parent images that have no reference.'),
    },
    responses: {
      200: { description: 'The removed references and images.', schema: list(ImageDeleteItemSchema) },
    },
    errors: [404, 409, 500],
  }),
  imagePrune: operation({
    route: 'POST /images/prune',
    role: 'admin',
    tag: 'Image',
    id: 'ImagePrune',
    summary: 'Remove unused images',
    description: 'Removes images that no container uses. By default, only those without a reference.',
    query: {
      filters: filtersArgument(
        '`dangling` (`false` also removes images that have a reference), `until`, `label`, `label!`',
      ),
    },
    responses: { 200: { description: 'The removed images.', schema: ImagePruneResultSchema } },
    errors: [400, 500],
  }),
  imageBuild: operation({
    ...relayedRoutes.build,
    tag: 'Image',
    id: 'ImageBuild',
    summary: 'Build an image',
    description:
      'Builds an image from a tar archive that holds a Dockerfile and its files. The archive can be compressed with gzip, bzip2 or xz. This is the classic builder: BuildKit needs a session, which generated clients cannot open.',
    query: {
      t: text('Reference of the new image, such as `web:1`.'),
      dockerfile: text('Path of the Dockerfile in the archive. The default is `Dockerfile`.'),
      buildargs: text('Build arguments as a JSON object: `{"NAME": "value"}`.'),
      labels: text('Labels as a JSON object: `{"name": "value"}`.'),
      target: text('Stage of the Dockerfile to build. The default is the last one.'),
      platform,
      networkmode: text('Network during the build: `bridge`, `host`, `none` or a name.'),
      pull: text('`1` pulls newer versions of the base images.'),
      nocache: flagArgument('Do not reuse layers of earlier builds.'),
      q: flagArgument('Leave out the output of the build.'),
      memory: int('Memory limit of the build, in bytes.'),
    },
    headers: {
      'X-Registry-Config': text(
        'Credentials for the registries of the base images: a JSON object in base64url, with an object like that of `SystemAuth` for each address.',
      ),
    },
    body: tarBody,
    responses: { 200: progressResponse('The engine builds the image.') },
    errors: [400, 500],
  }),
  imageGet: operation({
    route: 'GET /images/{id}/get',
    role: 'admin',
    tag: 'Image',
    id: 'ImageGet',
    summary: 'Export an image',
    description: 'Returns the image as a file, with its layers and references. `ImageLoad` reads it.',
    params,
    responses: { 200: tarResponse('A tar archive for `ImageLoad`.') },
    errors: [404, 500],
  }),
  imageLoad: operation({
    route: 'POST /images/load',
    role: 'admin',
    tag: 'Image',
    id: 'ImageLoad',
    summary: 'Import an exported image',
    description: 'Adds the images of an archive from `ImageGet` or `docker save` to this host.',
    query: { quiet: flagArgument('Leave out the progress.') },
    body: tarBody,
    responses: { 200: progressResponse('The engine loads the images.') },
    errors: [400, 500],
  }),
}
