const databaseDirectory =
  /^\/((var\/lib|bitnami)\/(postgresql|pgsql|mysql|mariadb|mongodb|clickhouse)|data\/db)(\/|$)/

/**
 * Whether the common images of a database keep their files at this path. Such images run their init scripts only if
 * they find no database there, and open their port only afterwards. So a first start that fails halfway leaves a
 * half-initialized database, which Skep must detect.
 */
export const isDatabaseDirectory = (target: string): boolean => databaseDirectory.test(target)
