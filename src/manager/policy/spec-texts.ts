// Finds the texts of a service that a variable or a password can end up in.
import { memoize } from '../../env/memoize.js'
import { mapValues } from '../../env/own.js'
import type { ContainerSpec, ServiceSpec } from '../../model/spec/index.js'
import { listShippedTargets } from '../../model/stacks/shipped-files.js'
import { splitPair } from '../../model/text/key-value.js'
import type { View } from '../../store/store.js'

export interface SpecText {
  /** Identifies the text among those of its service, and names it for users, such as `variable DB_URL`. */
  readonly place: string
  readonly text: string
  /** The part of the text that looks like a password, if any. */
  readonly password: { readonly before: string; readonly value: string; readonly after: string } | undefined
}

const passwordName =
  /(passw(or)?d|passphrase|secret|token|credentials?|apikey|requirepass|(^|[_.-])(pass|pwd?|key(_base)?))$/i

/** Whether a variable is a password by its name, or contains one, as a database's URL does. */
export const holdsPassword = (name: string, value: string): boolean =>
  describe('', name, value).password !== undefined

/** Finds the part of a text that looks like a password. @param name as for `describe`. */
export const findPassword = (name: string, text: string): SpecText['password'] =>
  describe('', name, text).password

/** @param name the word that says what the text is, such as a variable's name or the flag before an argument. */
function describe(place: string, name: string, text: string): SpecText {
  if (passwordName.test(name)) return { place, text, password: { before: '', value: text, after: '' } }
  // Matches `://user:PASSWORD@`, `password=PASSWORD` and `--requirepass PASSWORD`.
  const match =
    /(?<=:\/\/[^\s:/@]{0,128}:)[^\s/@]+(?=@)|(?<=(password|pwd)=|-(requirepass|password) )[^\s;&]+/i.exec(
      text,
    )
  if (match === null) return { place, text, password: undefined }
  const [value] = match
  const password = {
    before: text.slice(0, match.index),
    value,
    after: text.slice(match.index + value.length),
  }
  return { place, text, password }
}

/** Returns a copy of a spec in which `edit` has replaced each variable, argument, label and log option. */
export function editTexts<S extends ServiceSpec>(spec: S, edit: (text: SpecText) => string): S {
  const editWords = (kind: string, words: readonly string[]) =>
    words.map((word, at) => {
      const flag = words[at - 1] ?? ''
      return edit(describe(`word ${at + 1} of the ${kind}`, flag.startsWith('-') ? flag : '', word))
    })
  const editMap = (kind: string, map: Readonly<Record<string, string>>) =>
    mapValues(map, (value, name) => edit(describe(`${kind} ${name}`, name, value)))
  const editVariable = (entry: string) => {
    const [name, value] = splitPair(entry)
    return entry.includes('=') ? `${name}=${edit(describe(`variable ${name}`, name, value))}` : entry
  }

  const { Labels, TaskTemplate: task = {} } = spec
  const { ContainerSpec: container = {}, LogDriver: log } = task
  const { Env, Command, Args, Healthcheck: check } = container
  const ContainerSpec: ContainerSpec = {
    ...container,
    ...(Env && { Env: Env.map(editVariable) }),
    ...(Command && { Command: editWords('entrypoint', Command) }),
    ...(Args && { Args: editWords('command', Args) }),
    ...(check?.Test && { Healthcheck: { ...check, Test: editWords('health check', check.Test) } }),
    ...(container.Labels && { Labels: editMap('container label', container.Labels) }),
  }
  const LogDriver = log?.Options && { ...log, Options: editMap('log option', log.Options) }
  return {
    ...spec,
    ...(Labels && { Labels: editMap('label', Labels) }),
    TaskTemplate: { ...task, ContainerSpec, ...(LogDriver && { LogDriver }) },
  }
}

/** The content of a mounted secret or config. */
export interface FileText extends SpecText {
  readonly id: string
  readonly name: string
}

/** Returns the secrets and configs that a spec mounts, except for the archives of a project's files. */
export function listFileTexts(view: View, spec: ServiceSpec): readonly FileText[] {
  const { Secrets = [], Configs = [], Labels } = spec.TaskTemplate?.ContainerSpec ?? {}
  const archives = listShippedTargets(Labels)
  const files = [
    ...Secrets.map(({ SecretID, File }) => ['secret', File?.Name, view.secrets.get(SecretID)] as const),
    ...Configs.map(({ ConfigID, File }) => ['config', File?.Name, view.configs.get(ConfigID)] as const),
  ]
  return files.flatMap(([kind, target = '', file]) => {
    if (file === undefined || archives.includes(target)) return []
    const { Name: name, Data = '' } = file.spec
    // A secret of a driver has no data, so only its name tells it from another.
    const text = Data === '' ? name : Buffer.from(Data, 'base64').toString()
    return { ...describe(`${kind} ${target}`, kind, text), id: file.id, name }
  })
}

/** Returns a copy of a spec that mounts other secrets or configs. @param replacements by the ID that they replace. */
export function replaceFiles<S extends ServiceSpec>(spec: S, replacements: ReadonlyMap<string, FileText>): S {
  const container = spec.TaskTemplate?.ContainerSpec
  const Secrets = container?.Secrets?.map((reference) => {
    const file = replacements.get(reference.SecretID ?? '')
    return file === undefined ? reference : { ...reference, SecretID: file.id, SecretName: file.name }
  })
  const Configs = container?.Configs?.map((reference) => {
    const file = replacements.get(reference.ConfigID ?? '')
    return file === undefined ? reference : { ...reference, ConfigID: file.id, ConfigName: file.name }
  })
  const ContainerSpec = { ...container, ...(Secrets && { Secrets }), ...(Configs && { Configs }) }
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } }
}

/** Cached, because the texts of a whole stack are read for each of its services. */
const listInlineTexts = memoize((spec: ServiceSpec): readonly SpecText[] => {
  const texts: SpecText[] = []
  editTexts(spec, (found) => {
    texts.push(found)
    return found.text
  })
  return texts
})

/** Returns all texts of a spec, by their place. */
export function listTexts(view: View, spec: ServiceSpec): ReadonlyMap<string, SpecText> {
  return new Map([...listFileTexts(view, spec), ...listInlineTexts(spec)].map((text) => [text.place, text]))
}

/** Returns the spec that the service with the name of `earlier` has now. Empty if there is no such service. */
export function findCurrentSpec(view: View, earlier: ServiceSpec): ServiceSpec {
  return view.services.by('name', earlier.Name?.toLowerCase())[0]?.spec ?? {}
}
