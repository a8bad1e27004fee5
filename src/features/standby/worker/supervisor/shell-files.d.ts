/** The build turns `NAME.sh` into this module. See `scripts/shell-files.mjs`. */
declare module '*.sh.js' {
  const text: string
  export default text
}
