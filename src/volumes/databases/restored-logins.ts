/** Gives a restored database the passwords that its stack uses now. See docs/design/databases.md. */
import { type Clock, formatList, withTimeout } from '../../base/index.ts';
import { isInRecovery, isKnownReady, restoredDatabases } from '../../control/index.ts';
import {
  type ChangedLogin,
  databaseMountOf,
  databaseOf,
  dataNameOf,
  formatServer,
  nameOf,
  normalPath,
  parentStackOf,
  type RevisionService,
  type Service,
  type ServiceId,
  stackId,
  stagedVolumeName,
  type TaskTemplate,
  taskSpecOf,
  type VolumeOperation,
  volumesOfOperation,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { volumeDataError } from '../errors.ts';
import type { VolumeTransport } from '../transport/transport.ts';
import { type OutdatedLogins, outdatedLogins } from './outdated-logins.ts';
import { sealedForPasswords } from './stand-ins.ts';

const NODE_TIMEOUT_MS = 30_000;

interface Ports<Call extends keyof VolumeTransport> {
  readonly clock: Clock;
  readonly view: View;
  readonly nodes: Pick<VolumeTransport, Call>;
}

type Operation = Pick<VolumeOperation, 'ID' | 'Spec'>;

/** Call this while the tasks are stopped: before the swap of files, or after the load of a dump. */
export async function setRestoredPasswords(
  ports: Ports<'findDatabases' | 'setPasswords'>,
  operation: Operation,
  signal: AbortSignal,
): Promise<void> {
  const { view, nodes } = ports;
  const { ID, Spec } = operation;
  const nameOnNode = (volume: string) => (Spec.Source.Kind === 'dump' ? volume : stagedVolumeName(volume, ID));
  const restored = new Map(volumesOfOperation(operation).map((volume) => [volume, nameOnNode(volume)]));
  for (const outdated of outdatedLogins(view, Spec)) {
    const { service, database } = outdated;
    const volume = nameOnNode(outdated.volume);
    const logins = outdated.logins.flatMap(({ login }) => (login?.password ? login : []));
    // The entrypoint would initialize a missing database, without the init scripts.
    if (logins.length === 0 || !(await hasDatabase(ports, operation, outdated, volume, signal))) continue;
    const template = templateOf(service, ID);
    const mounted = dataNameOf(databaseMountOf(service.Spec) ?? {});
    const volumes = new Map([...restored, [mounted, volume]]);
    const plan = { ...sealedForPasswords(view, template, volumes), database, volume, logins };
    await nodes.setPasswords(Spec.Target.NodeID, ID, plan, signal);
  }
}

/** The service may not exist yet, so the ID of the operation takes the place of its own. */
function templateOf({ Spec, Pin, Credentials }: RevisionService, operationId: string): TaskTemplate {
  return {
    ServiceID: operationId as ServiceId,
    SpecVersion: 0,
    ServiceName: Spec.Name ?? '',
    ServiceLabels: Spec.Labels ?? {},
    Spec: taskSpecOf(Spec),
    ...(Credentials && { Credentials }),
    ...(Pin && { Image: { State: 'pinned', Pin } }),
    Internal: { Revision: 0 },
  };
}

async function hasDatabase(
  { clock, nodes }: Ports<'findDatabases'>,
  { Spec }: Operation,
  { service, database, needsOwnVersion }: OutdatedLogins,
  volume: string,
  signal: AbortSignal,
): Promise<boolean> {
  const { Target = '/', VolumeOptions } = databaseMountOf(service.Spec) ?? {};
  const path = normalPath(database.directory.slice(normalPath(Target).length));
  const search = { volume: { Name: volume, Labels: {} }, subpath: VolumeOptions?.Subpath ?? '', paths: [`.${path}`] };
  const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `reading the new files of ${service.Spec.Name}`, signal };
  const found = await withTimeout(clock, deadline, (inner) => nodes.findDatabases(Spec.Target.NodeID, search, inner));
  const server = found.find((each) => normalPath(each.path) === path)?.server;
  if (server === undefined) return false;
  return needsOwnVersion ? formatServer(server) === formatServer(database) : server.name === database.name;
}

/**
 * Tries the same logins once the database is ready, because the data may lack the account, or its server may need a network.
 *
 * @throws {RucheError} `restored-login-rejected`
 */
export async function requireRestoredLogins(ports: Ports<'tryLogin'>, Spec: Operation['Spec'], signal: AbortSignal) {
  const { view } = ports;
  const { Stack = '' } = Spec;
  // A failure would also end the deployment or the recovery that this restore is a step of.
  if (view.get('stack', stackId(Stack))?.Deployment.Phase !== 'ended' || parentStackOf(Stack) !== undefined) return;
  const outdated = outdatedLogins(view, Spec);
  for (const { service, volume } of restoredDatabases(view, Spec)) {
    const records = [...view.find('volumeRecord', 'volume', volume)];
    if (records.some((record) => isInRecovery(view, record))) continue;
    for (const changed of outdated.find((each) => each.volume === volume)?.logins ?? []) {
      if (!(await isRejected(ports, service, changed, signal))) continue;
      const variables = formatList(changed.variables);
      throw volumeDataError('restored-login-rejected', { name: nameOf('service', service), variables });
    }
  }
}

async function isRejected(
  { clock, view, nodes }: Ports<'tryLogin'>,
  service: Service,
  { login }: ChangedLogin,
  signal: AbortSignal,
): Promise<boolean> {
  const database = databaseOf(service.Spec);
  const task = [...view.tasksOfService(service.ID)].find((each) => isKnownReady(view, each));
  const [nodeId, containerId] = [task?.NodeID, task?.Status.ContainerStatus?.ContainerID];
  if (login === undefined || database === undefined || nodeId === undefined || !containerId) return false;
  const attempt = { ...login, server: database.name, directory: database.directory };
  const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `trying a login to ${nameOf('service', service)}`, signal };
  const result = await withTimeout(clock, deadline, (inner) => nodes.tryLogin(nodeId, containerId, attempt, inner));
  return result === 'rejected';
}
