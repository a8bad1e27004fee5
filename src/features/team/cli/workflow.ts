import { getPreviewPrefix } from '../../../model/stacks/stack-copies.js'
import { commandLine } from '../../../model/text/shell.js'

export interface WorkflowSettings {
  readonly stack: string
  readonly branch: string
  /** The directory in which `skep` runs, relative to the top of the repository. */
  readonly directory: string
  /** The flags that choose the project's files and profiles. */
  readonly flags: readonly string[]
  /** The env file that the project reads by default, relative to `directory`. */
  readonly envFile: string
  /** The platform of the servers, if they share one. */
  readonly platform: string | undefined
  /** Whether the previews of a private repository get production's data. */
  readonly withData: boolean
}

/**
 * Returns a workflow for GitHub Actions that deploys each push, and keeps a copy for each pull request. A pull request
 * can edit the workflow, and so read any secret of the repository. Production's is therefore one of an environment.
 */
export function formatWorkflow(settings: WorkflowSettings): string {
  const { stack, branch, flags, envFile, withData } = settings
  const skep = commandLine(['skep', '--context', 'prod', ...flags])
  const deployPreview = `${skep} -p "$PREVIEW" deploy --from ${stack} --expires 7d --build --prune --yes`
  const deployWithData = `# The log shows the preview's password, so a public repository gets no data.
          if [ "$IS_PRIVATE" = true ]; then
            exec ${deployPreview}
          fi
          `
  return `name: Deploy
on:
  push:
    branches: [${JSON.stringify(branch)}]
  pull_request:
    types: [opened, reopened, synchronize, closed]
permissions:
  contents: read
concurrency: ${stack}-\${{ github.event.number || 'production' }}
jobs:
  production:
    if: github.event_name == 'push'
    environment: production
${formatJobStart(settings, 'SKEP_CONTEXT')}
      - name: Deploy production
        run: |
          ${skep} -p ${stack} deploy --build --prune
  preview:
    # Pull requests from forks and from Dependabot get no secrets.
    if: github.event_name == 'pull_request' && github.event.pull_request.head.repo.full_name == github.repository && github.actor != 'dependabot[bot]'
    env:
      PREVIEW: ${getPreviewPrefix(stack)}\${{ github.event.number }}
${formatJobStart(settings, 'SKEP_PREVIEW_CONTEXT')}
      - name: Deploy the preview
        if: github.event.action != 'closed'
        env:
          PREVIEW_ENV: \${{ secrets.SKEP_PREVIEW_ENV }}${withData ? '\n          IS_PRIVATE: ${{ github.event.repository.private }}' : ''}
        run: |
          ${withData ? deployWithData : ''}# An empty preview gets none of production's variables.
          printf '\\n%s\\n' "$PREVIEW_ENV" >>${commandLine([envFile])}
          ${deployPreview} --empty
      - name: Remove the preview
        if: github.event.action == 'closed'
        run: |
          # It may have expired, or its first deployment may have been refused.
          stacks=$(skep --context prod ls --all --quiet)
          if echo "$stacks" | grep -qx "$PREVIEW"; then skep --context prod down "$PREVIEW" --volumes --yes; fi
`
}

/** Returns the settings and the steps with which both jobs start. */
function formatJobStart({ directory, platform }: WorkflowSettings, secret: string): string {
  // The runner builds the images, and it has no emulator.
  const runner = platform === 'linux/arm64' ? 'ubuntu-24.04-arm' : 'ubuntu-24.04'
  return `    runs-on: ${runner}
    timeout-minutes: 30
    defaults:
      run:
        working-directory: ${JSON.stringify(directory)}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: '24'
      - name: Download Skep
        env:
          SKEP_URL: \${{ vars.SKEP_URL }}
          SKEP_SHA256: \${{ vars.SKEP_SHA256 }}
        run: |
          cd "$(mktemp -d)"
          curl -fsSL --retry 3 -o skep "\${SKEP_URL:?set it in the repository to the address of the file skep}"
          # A file's name may follow the checksum.
          echo "\${SKEP_SHA256:0:64}  skep" | sha256sum --check
          chmod +x skep
          echo "$PWD" >>"$GITHUB_PATH"
      - name: Import the credential
        env:
          CREDENTIAL: \${{ secrets.${secret} }}
        run: echo "\${CREDENTIAL:?set the secret ${secret}}" | base64 -d | docker context import prod -`
}
