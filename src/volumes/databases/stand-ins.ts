/** Derives the two servers of an upgrade from the old and the new version of a service. See docs/design/databases.md. */
import { isWithinPath, type Mount, msToNanos, normalPath, payloadFiles, type TaskTemplate } from '../../model/index.ts';

export const STAND_IN_LABEL = 'ruche.stand-in';
/** A server writes all changed pages when it stops. */
export const STOP_GRACE_MS = 5 * 60_000;

const INIT_SCRIPTS = '/docker-entrypoint-initdb.d';
/** Other containers can reach a server through a socket in one of these directories. */
const SOCKET_DIRECTORIES = ['/run/postgresql', '/var/run/postgresql', '/run', '/var/run', '/tmp'];

const targetOf = ({ Target = '' }: Mount) => normalPath(Target);
const isShared = ({ Type, Source }: Mount) => Type !== 'tmpfs' && Boolean(Source);

/** Returns the template of a server that no client can reach. */
export function sealed(template: TaskTemplate): TaskTemplate {
  const { ServiceID: ID, ServiceName: Name, ServiceLabels: Labels = {}, EndpointSpec: _ports, ...rest } = template;
  const { ContainerSpec: container = {}, Resources } = template.Spec;
  const Mounts = (container.Mounts ?? []).map((mount): Mount => {
    const hasSockets = isShared(mount) && SOCKET_DIRECTORIES.includes(targetOf(mount));
    return hasSockets ? { Type: 'tmpfs', Target: targetOf(mount), TmpfsOptions: { Mode: 0o1777 } } : mount;
  });
  const ContainerSpec = {
    ...container,
    Labels: { ...container.Labels, [STAND_IN_LABEL]: 'true' },
    Mounts,
    Healthcheck: { Test: ['NONE'] },
    OpenStdin: false,
    StopSignal: 'SIGINT',
    StopGracePeriod: msToNanos(STOP_GRACE_MS),
  };
  return {
    ...rest,
    ServiceID: ID,
    ServiceName: `${Name}-upgrade`,
    ServiceLabels: Labels,
    RunOf: { ID, Name, Labels, Slot: 1 },
    Spec: { ContainerSpec, ...(Resources && { Resources }), Networks: [{ Target: 'none' }] },
  };
}

/**
 * Like `sealed`, for the new version. It gets the staged volume and no init scripts. Its other mounts are read-only, so
 * that it cannot overwrite an archive of the old server's write-ahead log, for example.
 */
export function sealedOnStaged(template: TaskTemplate, volume: string, staged: string): TaskTemplate {
  const base = sealed(template);
  const container = base.Spec.ContainerSpec ?? {};
  const isInitScript = (path: string) => isWithinPath(path, INIT_SCRIPTS);
  const mounts = (container.Mounts ?? [])
    .filter((mount) => !isInitScript(targetOf(mount)))
    .map((mount): Mount => {
      if (mount.Source === volume) return { Type: 'volume', Source: staged, Target: targetOf(mount) };
      return isShared(mount) ? { ...mount, ReadOnly: true } : mount;
    });
  const scripts = payloadFiles(container).filter(({ path }) => isInitScript(path));
  const isKept = ({ File }: { readonly File?: { readonly Name?: string } | undefined }) =>
    !scripts.some(({ target }) => target === File?.Name);
  const ContainerSpec = {
    ...container,
    Mounts: [...mounts, { Type: 'tmpfs', Target: INIT_SCRIPTS } as const],
    Secrets: container.Secrets?.filter(isKept) ?? [],
    Configs: container.Configs?.filter(isKept) ?? [],
    // The entrypoint would otherwise require a password. The old pg_hba.conf replaces the one that it writes.
    Env: [...(container.Env ?? []), 'POSTGRES_HOST_AUTH_METHOD=trust'],
  };
  return { ...base, Spec: { ...base.Spec, ContainerSpec } };
}
