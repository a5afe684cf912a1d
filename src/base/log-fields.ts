type Fields = Readonly<Record<string, unknown>>;
type Logger<Level extends string> = Record<Level, (fields: Fields, event: string) => void>;

/**
 * Returns a logger that adds a `service` field to each line for which `serviceOf` finds a name. People search the log by
 * that name, because the ID of a task or a container means nothing once it has been removed.
 */
export function withServiceNames<Level extends string>(
  log: Logger<NoInfer<Level>>,
  levels: readonly Level[],
  serviceOf: (fields: Fields) => string | undefined,
): Logger<Level> {
  const writerOf = (level: Level) => (fields: Fields, event: string) => {
    const service = serviceOf(fields);
    log[level](service === undefined ? fields : { service, ...fields }, event);
  };
  return Object.fromEntries(levels.map((level) => [level, writerOf(level)])) as Logger<Level>; // It has each level.
}
