import { stringMap, struct, text, type Spec } from './schema.js'

export const DriverSchema = struct(
  'Driver',
  {
    Name: text('Name of the driver or plugin. If empty, the default applies.'),
    Options: stringMap('Options of the driver. Their names and values depend on the driver.'),
  },
  'A driver and its options.',
)
export type Driver = Spec<typeof DriverSchema>
