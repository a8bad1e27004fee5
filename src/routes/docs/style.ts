/** Skep's colours for Swagger UI. Selectors begin with an ID, so that they override the library's own rules. */
export const style = `:root {
  color-scheme: light dark;
  --paper: light-dark(#fffcf5, #1c1813);
  --card: light-dark(#fff, #26211a);
  --line: light-dark(#e8dcc6, #453b2d);
  --ink: light-dark(#33281b, #eee5d6);
  --quiet: light-dark(#6f604c, #b8a98f);
  --code: light-dark(#f6eedd, #110e0a);
  --honey: light-dark(#a34a06, #f5b942);
  --read: light-dark(#2f6f8f, #7fc0de);
  --write: light-dark(#4d7326, #a9cc7a);
  --change: light-dark(#a34a06, #f5b942);
  --remove: light-dark(#a8322a, #f08c7f);
}

body {
  margin: 0;
  background: var(--paper);
  color: var(--ink);
}

#skep .swagger-ui {
  background: var(--paper);
  color: var(--ink);
}

#skep .wrapper {
  max-width: 1100px;
  padding: 0 16px;
  box-sizing: border-box;
}

#skep :is(h1, h2, h3, h4, h5, p, li, td, th, label, .btn),
#skep :is(.opblock-summary-description, .parameter__name, .parameter__type, .parameter__in) {
  color: var(--ink);
}

#skep :is(a, .link) {
  color: var(--honey);
}

#skep .info .title {
  display: flex;
  align-items: center;
  gap: 12px;
}

#skep .info .title::before {
  content: '';
  width: 44px;
  height: 44px;
  background: url(skep.svg);
}

#skep .info .title small {
  top: 0;
  background: var(--quiet);
}

#skep .info .title small pre {
  color: var(--paper);
}

/* There is only one server, and no response links to another one. */
#skep :is(.scheme-container, .response-col_links) {
  display: none;
}

/* The guide is a document without operations. */
.guide #skep :is(.info .url, .info .title small, .wrapper:not(.information-container)) {
  display: none;
}

#skep .info summary {
  cursor: pointer;
  font: 14px sans-serif;
}

#skep .renderedMarkdown code {
  background: var(--code);
  color: var(--ink);
  font-weight: normal;
}

#skep .renderedMarkdown pre {
  overflow-x: auto;
  padding: 10px;
  border-radius: 4px;
  background: var(--code);
}

#skep .renderedMarkdown pre code {
  padding: 0;
  white-space: pre;
}

/* The library sets these colours in attributes. */
#skep pre.microlight {
  background: #2b241b !important;
}

#skep .opblock-tag {
  border-color: var(--line);
}

#skep .opblock {
  --method: var(--read);
  border-color: var(--line);
  background: var(--card);
  box-shadow: none;
}

#skep .opblock-post {
  --method: var(--write);
}

#skep .opblock-put {
  --method: var(--change);
}

#skep .opblock-delete {
  --method: var(--remove);
}

#skep .opblock-summary {
  border-color: var(--line);
}

#skep .opblock-summary-method {
  background: none;
  color: var(--method);
  text-shadow: none;
}

#skep .opblock-section-header {
  border-color: var(--line);
  background: var(--paper);
  box-shadow: none;
}

#skep .opblock .tab-item.active h4 span::after {
  background: var(--honey);
}

#skep .opblock thead :is(td, th) {
  border-color: var(--line);
}

#skep :is(input, select, textarea) {
  border: 1px solid var(--quiet);
  background-color: var(--card);
  color: var(--ink);
}

#skep .btn.execute {
  border-color: var(--honey);
  background: var(--honey);
  color: var(--paper);
}

@media (max-width: 600px) {
  #skep .opblock-tag {
    flex-wrap: wrap;
  }

  #skep .opblock-tag .expand-operation {
    margin-left: auto;
  }

  #skep .opblock-tag small {
    flex: 1 0 100%;
    order: 1;
    padding: 0;
  }
}
`
