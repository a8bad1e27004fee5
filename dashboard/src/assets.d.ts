/** Importing an SVG file returns its URL. */
declare module '*.svg' {
  const url: string
  export default url
}
