const DEFAULT_SIZE = {
  /** The number of simulated workers. */
  nodes: 300,
  /** The total number of tasks. */
  replicas: 3_000,
  /** The heartbeat period in seconds. With the default, managers lengthen it above 1,000 nodes. */
  heartbeat: 1,
  /** The percentage of each service's tasks that is updated at the same time. */
  parallelism: 10,
  /** The CPUs that each manager may use from the start of the update, such as 0.25. By default there is no limit. */
  'manager-cpus': 0,
  /** Overlay variant: the number of tasks in each service. Every service has its own network. */
  'service-size': 100,
  /** Overlay variant: the percentage of the services that publish a port. At least one service does. */
  published: 1,
  /** With 1, the managers and workers run the previous release, which is built from the repository's history. */
  baseline: 0,
};

export type Size = Readonly<typeof DEFAULT_SIZE>;

const QUICK_SIZE: Size = { ...DEFAULT_SIZE, nodes: 100, replicas: 1_500 };

/** Parses arguments of the form `name=number`. */
export function parseSize(args: readonly string[], isQuick: boolean): Size {
  const overrides = args.map((arg) => {
    const [name = '', text] = arg.split('=');
    if (!Object.hasOwn(DEFAULT_SIZE, name) || !(Number(text) > 0))
      throw new Error(
        `invalid argument ${arg}: use NAME=NUMBER, where NAME is ${Object.keys(DEFAULT_SIZE).join(', ')}`,
      );
    return [name, Number(text)];
  });
  return { ...(isQuick ? QUICK_SIZE : DEFAULT_SIZE), ...Object.fromEntries(overrides) };
}
