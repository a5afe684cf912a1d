import { until } from './command.ts';
import type { Daemon } from './daemon.ts';
import { untilStopped } from './engines.ts';

/** Resolves once so many tasks of a service run, and no more are wanted. */
export async function untilRunning(daemon: Daemon, name: string, replicas = 1, timeoutMs?: number): Promise<void> {
  const path = `/services?status=true&filters=${encodeURIComponent(JSON.stringify({ name: [name] }))}`;
  const probe = async () => {
    const services = (await daemon.get(path)).body as ReadonlyArray<{
      readonly Spec: { readonly Name: string };
      readonly ServiceStatus: { readonly RunningTasks: number; readonly DesiredTasks: number };
    }>;
    // A name filter takes what begins with it.
    const status = services.find(({ Spec }) => Spec.Name === name)?.ServiceStatus;
    return status?.RunningTasks === replicas && status.DesiredTasks === replicas;
  };
  await until(`${replicas} tasks of ${name} run`, probe, timeoutMs);
}

/** Creates a service that runs until it is stopped, with flags of `docker service create`, and waits for its tasks. */
export async function startService(
  daemon: Daemon,
  name: string,
  { flags = [], replicas = 1 }: { readonly flags?: readonly string[]; readonly replicas?: number } = {},
): Promise<void> {
  const create = ['service', 'create', '-q', '--detach', '--name', name, '--replicas', String(replicas), ...flags];
  await daemon.dockerOk([...create, 'busybox', ...untilStopped()]);
  await untilRunning(daemon, name, replicas);
}
