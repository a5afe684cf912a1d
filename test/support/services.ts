import { waitFor } from './command.ts';
import type { Daemon } from './daemon.ts';
import { runUntilStopped } from './engines.ts';

/** Waits until a service's running and desired task counts both equal `replicas`. */
export async function waitForReplicas(daemon: Daemon, name: string, replicas = 1, timeoutMs?: number): Promise<void> {
  const path = `/services?status=true&filters=${encodeURIComponent(JSON.stringify({ name: [name] }))}`;
  const probe = async () => {
    const services = (await daemon.get(path)).body as ReadonlyArray<{
      readonly Spec: { readonly Name: string };
      readonly ServiceStatus: { readonly RunningTasks: number; readonly DesiredTasks: number };
    }>;
    // The name filter matches by prefix.
    const status = services.find(({ Spec }) => Spec.Name === name)?.ServiceStatus;
    return status?.RunningTasks === replicas && status.DesiredTasks === replicas;
  };
  await waitFor(`${replicas} tasks of ${name} are running`, probe, timeoutMs);
}

/** Creates a long-running service with the given `docker service create` flags and waits for its tasks. */
export async function startService(
  daemon: Daemon,
  name: string,
  { flags = [], replicas = 1 }: { readonly flags?: readonly string[]; readonly replicas?: number } = {},
): Promise<void> {
  const create = ['service', 'create', '-q', '--detach', '--name', name, '--replicas', String(replicas), ...flags];
  await daemon.dockerOk([...create, 'busybox', ...runUntilStopped()]);
  await waitForReplicas(daemon, name, replicas);
}
