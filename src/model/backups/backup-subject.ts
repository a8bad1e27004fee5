// A snapshot's "subject" names the directories that it has, and says whether its mode gives a consistent copy.
import { Type } from 'typebox'
import type { LocalVolume } from '../objects.js'
import { Shape } from '../validation/shape.js'

const subjectShape = new Shape(Type.Tuple([Type.Boolean(), Type.Array(Type.String())]))

export function formatSubject(isLive: boolean, copies: readonly LocalVolume[]): string {
  const directories = copies.map(({ source, marker }) => `${source} ${marker?.id ?? ''}`).toSorted()
  return JSON.stringify([isLive, directories])
}

/** Returns the marker ID that each volume or path has in a subject. It is empty for a directory without a marker. */
export function parseSubject(subject: string | undefined): ReadonlyMap<string, string> | undefined {
  const [, directories] = subjectShape.parse(subject) ?? []
  if (directories === undefined) return undefined
  const markers = new Map<string, string>()
  for (const directory of directories) {
    const space = directory.lastIndexOf(' ')
    markers.set(directory.slice(0, space), directory.slice(space + 1))
  }
  return markers
}
