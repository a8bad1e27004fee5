import { imageId } from './containers.js'
import { at, type Examples } from './example.js'

const copy = 'registry.example.com/busybox:1'

const credentials = { username: 'ann', password: 'hunter2' }
const login = { 'X-Registry-Auth': Buffer.from(JSON.stringify(credentials)).toString('base64url') }

const image = {
  Id: imageId,
  ParentId: '',
  RepoTags: ['busybox:latest'],
  RepoDigests: [],
  Created: 1_768_469_383,
  Size: 1_984_172,
  SharedSize: -1,
  Labels: null,
  Containers: -1,
}

export const imageExamples: Examples = {
  SystemAuth: {
    body: { ...credentials, serveraddress: 'registry.example.com' },
    response: { Status: 'Login Succeeded', IdentityToken: '' },
  },
  ImageCreate: { query: { fromImage: 'busybox', tag: 'latest' } },
  ImageList: { query: { filters: '{"reference":["busybox"]}' }, response: [image] },
  ImageInspect: {
    id: 'busybox:latest',
    response: {
      Id: imageId,
      RepoTags: ['busybox:latest'],
      RepoDigests: [],
      Created: at('09:29:43.962'),
      Config: { Env: ['PATH=/bin'], Cmd: ['sh'], Entrypoint: null, Labels: null },
      Architecture: 'amd64',
      Os: 'linux',
      Size: 1_984_172,
      RootFS: {
        Type: 'layers',
        Layers: ['sha256:82894b387de46213333e66d7b3c571437c68a116e95177ce8312ba641a0db053'],
      },
    },
  },
  ImageTag: { id: 'busybox:latest', query: { repo: 'registry.example.com/busybox', tag: '1' } },
  ImagePush: { id: 'registry.example.com/busybox', query: { tag: '1' }, headers: login },
  ImageDelete: { id: copy, response: [{ Untagged: copy }] },
  ImagePrune: {
    query: { filters: '{"dangling":["true"]}' },
    response: { ImagesDeleted: [{ Deleted: imageId }], SpaceReclaimed: 1_984_172 },
  },
  ImageGet: { id: 'busybox:latest', output: 'busybox.tar' },
  ImageLoad: { upload: 'busybox.tar' },
  ImageBuild: {
    prepare: `printf 'FROM busybox:latest\\nENV TZ=UTC\\n' >Dockerfile && tar -cf context.tar Dockerfile`,
    query: { t: 'toolbox:1' },
    upload: 'context.tar',
  },
  SystemDataUsage: {
    response: {
      ImageUsage: { ActiveCount: 1, TotalCount: 4, Reclaimable: 51_204_310, TotalSize: 53_188_482 },
      ContainerUsage: { ActiveCount: 1, TotalCount: 1, Reclaimable: 0, TotalSize: 4096 },
      VolumeUsage: { ActiveCount: 1, TotalCount: 2, Reclaimable: 8192, TotalSize: 12_288 },
      BuildCacheUsage: { ActiveCount: 0, TotalCount: 0, Reclaimable: 0, TotalSize: 0 },
    },
  },
  VolumePrune: {
    query: { filters: '{"label":["tier=tools"]}' },
    response: { VolumesDeleted: ['old-data'], SpaceReclaimed: 4096 },
  },
}
