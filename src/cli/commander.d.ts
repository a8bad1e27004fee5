// These typings infer the types of a command's options and arguments from their declarations.
declare module 'commander' {
  export * from '@commander-js/extra-typings'
}
