import { style } from './style.js'

/** The documentation page: Swagger UI, with Skep's name, logo and colours. */

/** The logo shows a skep, which is a beehive of coiled straw. */
const logo = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32">
  <style>
    path { fill: none; stroke: #b45309; stroke-width: 4.5; stroke-linecap: round }
    @media (prefers-color-scheme: dark) { path { stroke: #f5b942 } }
  </style>
  <path d="M12.5 5h7M8.5 10.5h15M6.3 16h19.4M5.2 21.5h21.6M5 27h6.2M20.8 27h6.2"/>
</svg>
`

const html = `<!doctype html>
<html lang="en">
  <head>
    <meta charset="utf-8">
    <meta name="viewport" content="width=device-width">
    <title>Skep API</title>
    <link rel="icon" type="image/svg+xml" href="/docs/skep.svg">
    <link rel="stylesheet" href="/docs/static/swagger-ui.css">
    <link rel="stylesheet" href="/docs/skep.css">
  </head>
  <body>
    <noscript>This page needs JavaScript. The same document as JSON: <a href="/openapi.json">/openapi.json</a></noscript>
    <main id="skep"></main>
    <script src="/docs/static/swagger-ui-bundle.js"></script>
    <script src="/docs/skep.js"></script>
  </body>
</html>
`

const script = `const dark = matchMedia('(prefers-color-scheme: dark)')
const followSystem = () => document.documentElement.classList.toggle('dark-mode', dark.matches)
dark.addEventListener('change', followSystem)
followSystem()

function showReference() {
  const rank = (entry) => (entry.getIn(['operation', 'operationId']) === 'StackDeploy' ? 0 : 1)
  const ui = SwaggerUIBundle({
    dom_id: '#skep',
    url: '/docs/json',
    deepLinking: true,
    docExpansion: 'none',
    defaultModelsExpandDepth: 0,
    operationsSorter: (a, b) => rank(a) - rank(b),
    onComplete() {
      // Make the page's spec link point to /openapi.json. That version is meant for code generators, and has no examples
      // in its descriptions.
      ui.specActions.updateUrl('/openapi.json')
      if (location.hash !== '') return
      ui.layoutActions.show(['operations-tag', 'Stack'], true)
      ui.layoutActions.show(['operations', 'Stack', 'StackDeploy'], true)
    },
  })
}

function showGuide() {
  document.body.classList.add('guide')
  SwaggerUIBundle({ dom_id: '#skep', url: '/docs/guide.json' })
}

if (location.pathname.endsWith('/docs/guide')) showGuide()
else showReference()
`

/** Forbids other origins and framing (clickjacking). Swagger UI needs inline styles and `data:` images. */
export const contentPolicy =
  "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; frame-ancestors 'none'"

const page = { type: 'text/html; charset=utf-8', content: html }

export const pageFiles: Readonly<Record<string, { readonly type: string; readonly content: string }>> = {
  '/docs': page,
  '/docs/': page,
  '/docs/guide': page,
  '/docs/skep.svg': { type: 'image/svg+xml', content: logo },
  '/docs/skep.css': { type: 'text/css; charset=utf-8', content: style },
  '/docs/skep.js': { type: 'text/javascript; charset=utf-8', content: script },
}
