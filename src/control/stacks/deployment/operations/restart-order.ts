/** The `depends_on` of services, by their names. */
type Dependencies = ReadonlyMap<string, ReadonlyArray<{ readonly Service: string; readonly Restart?: boolean }>>;

interface RestartStep {
  readonly name: string;
  /** The dependency with `restart: true` that causes this restart. It is absent if the user has requested it. */
  readonly trigger?: string;
}

/**
 * Returns the services to restart, each after its direct and indirect dependencies. Otherwise, they keep their order.
 *
 * @param canRestart Whether a service has tasks to replace. One that has none causes no further restarts.
 * @param replaced The services whose tasks have just been replaced. They only restart again after a dependency.
 */
export function planRestarts(
  dependencies: Dependencies,
  canRestart: (name: string) => boolean,
  { requested = [], replaced = [] }: { readonly requested?: readonly string[]; readonly replaced?: readonly string[] },
): RestartStep[] {
  const steps: RestartStep[] = [];
  const restarted = new Set(replaced.filter(canRestart));
  const visited = new Set<string>();
  const visit = (name: string): void => {
    if (visited.has(name)) return;
    visited.add(name);
    const dependsOn = dependencies.get(name) ?? [];
    for (const { Service } of dependsOn) visit(Service);
    const trigger = dependsOn.find(({ Service, Restart }) => Restart && restarted.has(Service))?.Service;
    if (requested.includes(name)) steps.push({ name });
    else if (trigger !== undefined && canRestart(name)) steps.push({ name, trigger });
    else return;
    restarted.add(name);
  };
  for (const name of [...requested, ...dependencies.keys()]) visit(name);
  return steps;
}
