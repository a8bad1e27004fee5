/** The page at the printed address. It trades the code for the session's secret, and goes on to the dashboard. */

/** Names the secret in `localStorage`, in headers and in subprotocols. `dashboard/src/api/http.ts` uses the same name. */
export const sessionName = 'skep-ui-session'
export const enterPath = '/skep-ui/enter'
export const enterScriptPath = '/skep-ui/enter.js'

export const enterPage = `<!doctype html>
<html lang="en">
  <head><meta charset="utf-8"><meta name="color-scheme" content="light dark"><title>Skep</title></head>
  <body>
    <p id="text">Opening the dashboard…</p>
    <script type="module" src="${enterScriptPath}"></script>
  </body>
</html>
`

/** The code stands in the fragment, which browsers send to nobody. */
export const enterScript = `const code = location.hash.slice(1)
history.replaceState(null, '', '/')
const response = await fetch('${enterPath}', { method: 'POST', body: code })
if (response.ok) {
  localStorage.setItem('${sessionName}', await response.text())
  location.replace('/ui')
} else document.getElementById('text').textContent =
  'This address has been used, or is incomplete. End skep ui with Ctrl+C, and run it again.'
`
