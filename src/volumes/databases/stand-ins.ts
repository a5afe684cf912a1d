/** Derives servers that no client can reach from the template of a service. See docs/design/databases.md. */
import type { StandInRequest } from '../../agent/index.ts';
import {
  databaseOf,
  dataNameOf,
  isWithinPath,
  type Mount,
  msToNanos,
  normalPath,
  payloadFiles,
  payloadOf,
  type TaskTemplate,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';

export const STAND_IN_LABEL = 'ruche.stand-in';
/** A server writes all changed pages when it stops. */
export const STOP_GRACE_MS = 5 * 60_000;

const INIT_SCRIPTS = '/docker-entrypoint-initdb.d';
/** Other containers can reach a recognized database through a socket in one of these directories. */
const SOCKET_DIRECTORY = /^(\/tmp|(\/var)?\/run(\/postgresql|\/mysqld)?)$/;

const targetOf = ({ Target = '' }: Mount) => normalPath(Target);
const isShared = ({ Type, Source }: Mount) => Type !== 'tmpfs' && Boolean(Source);
const tmpfsInPlaceOf = (mount: Mount): Mount => ({
  Type: 'tmpfs',
  Target: targetOf(mount),
  TmpfsOptions: { Mode: 0o1777 },
});

/** Returns a template with the content of its secrets and configs. */
export function withPayloads(view: View, template: TaskTemplate): Omit<StandInRequest, 'id'> {
  const files = payloadFiles(template.Spec.ContainerSpec ?? {});
  const objects = new Set(files.flatMap(({ kind, id }) => view.get(kind, id) ?? []));
  return { template, payloads: Array.from(objects, payloadOf) };
}

/**
 * Returns the template of a server that no client can reach. The service's DNS names resolve to the loopback address,
 * because its commands and its health check may use them.
 *
 * @param hostname The hostname that is stored with the replica's data, if there is one.
 */
export function sealed(template: TaskTemplate, slot: number, hostname?: string): TaskTemplate {
  const { ServiceID: ID, ServiceName: Name, ServiceLabels: Labels = {}, EndpointSpec: _ports, ...rest } = template;
  const { ContainerSpec: container = {}, Resources, Networks = [] } = template.Spec;
  const isDatabase = databaseOf({ Labels }) !== undefined;
  const Mounts = (container.Mounts ?? []).map((mount): Mount => {
    const hasSockets = isDatabase && isShared(mount) && SOCKET_DIRECTORY.test(targetOf(mount));
    return hasSockets ? tmpfsInPlaceOf(mount) : mount;
  });
  const Hostname = container.Hostname || hostname || 'localhost';
  const aliases = Networks.flatMap(({ Aliases = [] }) => Aliases);
  const names = [...new Set([Name, Hostname, ...aliases])].filter((name) => !name.includes('{{'));
  const ContainerSpec = {
    ...container,
    Labels: { ...container.Labels, [STAND_IN_LABEL]: 'true' },
    Hostname,
    Hosts: [...(container.Hosts ?? []), `127.0.0.1 ${names.join(' ')}`],
    Mounts,
    OpenStdin: false,
  };
  return {
    ...rest,
    ServiceID: ID,
    ServiceName: `${Name}-stand-in`,
    ServiceLabels: Labels,
    RunOf: { ID, Name, Labels, Slot: slot },
    Spec: { ContainerSpec, ...(Resources && { Resources }), Networks: [{ Target: 'none' }] },
  };
}

/** Like `sealed`, for a PostgreSQL server in an upgrade. It gets the time for a clean shutdown. */
export function sealedForUpgrade(template: TaskTemplate): TaskTemplate {
  const base = sealed(template, 1);
  const ContainerSpec = {
    ...base.Spec.ContainerSpec,
    Healthcheck: { Test: ['NONE'] },
    StopSignal: 'SIGINT',
    StopGracePeriod: msToNanos(STOP_GRACE_MS),
  };
  return { ...base, Spec: { ...base.Spec, ContainerSpec } };
}

/**
 * Like `sealedForUpgrade`, for the new version. It gets the staged volume and no init scripts. Its other mounts are
 * read-only, so that it cannot overwrite an archive of the old server's write-ahead log, for example.
 *
 * A volume that the new version adds around the data directory becomes a tmpfs. PostgreSQL 18 declares one above the
 * path of earlier versions. It is still empty, and the mount point of the data could not be created in it if it were
 * read-only.
 *
 * @param old The template of the running version.
 */
export function sealedOnStaged(
  template: TaskTemplate,
  old: TaskTemplate,
  volume: string,
  staged: string,
): TaskTemplate {
  const base = sealedForUpgrade(template);
  const container = base.Spec.ContainerSpec ?? {};
  const isInitScript = (path: string) => isWithinPath(path, INIT_SCRIPTS);
  const dataPaths = (container.Mounts ?? []).filter(({ Source }) => Source === volume).map(targetOf);
  const oldSources = (old.Spec.ContainerSpec?.Mounts ?? []).map(({ Source }) => Source);
  const isNewParent = (mount: Mount) =>
    mount.Type === 'volume' &&
    !oldSources.includes(mount.Source) &&
    dataPaths.some((path) => isWithinPath(path, targetOf(mount)));
  const mounts = (container.Mounts ?? [])
    .filter((mount) => !isInitScript(targetOf(mount)))
    .map((mount): Mount => {
      if (mount.Source === volume) return { Type: 'volume', Source: staged, Target: targetOf(mount) };
      if (isNewParent(mount)) return tmpfsInPlaceOf(mount);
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

/** MariaDB and MySQL also read the file `my.cnf` in the directory that `MYSQL_HOME` names. */
const MYSQL_HOME = '/run/ruche-passwords';
const WITHOUT_GRANTS = { ID: 'without-grants', Data: btoa('[mysqld]\nskip-grant-tables\n'), IsTemplate: false };

/**
 * Returns a server in which passwords can be set without a login. It can write only to the restored volumes.
 *
 * @param restored The name that each restored volume has on the node.
 */
export function sealedForPasswords(
  view: View,
  template: TaskTemplate,
  restored: ReadonlyMap<string, string>,
): Omit<StandInRequest, 'id'> {
  const { template: base, payloads } = withPayloads(view, sealedForUpgrade(template));
  const container = base.Spec.ContainerSpec ?? {};
  const Mounts = (container.Mounts ?? []).map((mount): Mount => {
    if (!isShared(mount)) return mount;
    const Source = restored.get(dataNameOf(mount));
    if (Source === undefined) return { ...mount, ReadOnly: true };
    if (Source === dataNameOf(mount) || mount.Type === 'bind') return { ...mount, Source };
    const Subpath = mount.VolumeOptions?.Subpath;
    return { Type: 'volume', Source, Target: targetOf(mount), ...(Subpath && { VolumeOptions: { Subpath } }) };
  });
  const withContainer = (changes: typeof container): TaskTemplate => ({
    ...base,
    Spec: { ...base.Spec, ContainerSpec: { ...container, Mounts, ...changes } },
  });
  if (databaseOf({ Labels: template.ServiceLabels ?? {} })?.name === 'PostgreSQL')
    return { template: withContainer({}), payloads };

  const File = { Name: `${MYSQL_HOME}/my.cnf`, UID: '0', GID: '0', Mode: 0o444 };
  const changes = {
    StopSignal: 'SIGTERM',
    Env: [...(container.Env ?? []), `MYSQL_HOME=${MYSQL_HOME}`],
    Configs: [...(container.Configs ?? []), { ConfigID: WITHOUT_GRANTS.ID, ConfigName: WITHOUT_GRANTS.ID, File }],
  };
  return { template: withContainer(changes), payloads: [...payloads, WITHOUT_GRANTS] };
}
