/** Keeps a restore from succeeding if it has brought back a password that the stack no longer uses. */
import { type Clock, formatList, withTimeout } from '../../base/index.ts';
import { isInRecovery, isKnownReady, releaseAt, restoredDatabases } from '../../control/index.ts';
import {
  type ChangedLogin,
  changedLogins,
  databaseOf,
  nameOf,
  type PayloadReader,
  parentStackOf,
  payloadReader,
  type Service,
  stackId,
  type VolumeOperation,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { volumeDataError } from '../errors.ts';
import type { VolumeTransport } from '../transport/transport.ts';

const NODE_TIMEOUT_MS = 30_000;

interface Ports {
  readonly clock: Clock;
  readonly view: View;
  readonly nodes: Pick<VolumeTransport, 'tryLogin'>;
}

/**
 * Tries the logins that each restored database has got since its data was saved, if it is ready. Other logins are left alone,
 * because many files keep a password that was changed in the database long ago.
 *
 * @throws {RucheError} `restored-login-rejected`
 */
export async function requireRestoredLogins(ports: Ports, Spec: VolumeOperation['Spec'], signal: AbortSignal) {
  const { view } = ports;
  const { Stack = '' } = Spec;
  // A failure would also end the deployment or the recovery that this restore is a step of.
  if (view.get('stack', stackId(Stack))?.Deployment.Phase !== 'ended' || parentStackOf(Stack) !== undefined) return;
  for (const { service, volume } of restoredDatabases(view, Spec)) {
    const savedAt = Spec.Volumes.find(({ Volume }) => Volume.Name === volume)?.SavedState?.Time;
    const records = [...view.find('volumeRecord', 'volume', volume)];
    if (savedAt === undefined || records.some((record) => isInRecovery(view, record))) continue;
    for (const changed of loginsSince(view, Stack, service, savedAt)) {
      if (!(await isRejected(ports, service, changed, signal))) continue;
      const variables = formatList(changed.variables);
      throw volumeDataError('restored-login-rejected', { name: nameOf('service', service), variables });
    }
  }
}

function loginsSince(view: View, stack: string, { Spec }: Service, time: string): ChangedLogin[] {
  const { Services } = releaseAt(view, stack, time).release.content;
  const read = payloadReader(view);
  // A rotation changes the earlier revisions too, so only the age of a secret shows it.
  const readEarlier: PayloadReader = (file) => {
    const createdAt = view.get(file.kind, file.id)?.CreatedAt;
    return createdAt !== undefined && Date.parse(createdAt) <= Date.parse(time) ? read(file) : undefined;
  };
  // This compares only services with the same data, so it also finds one that has been renamed.
  const databases = Services.filter((earlier) => databaseOf(earlier.Spec) !== undefined);
  return databases.flatMap((earlier) => changedLogins(earlier.Spec, Spec, readEarlier, read));
}

async function isRejected(
  { clock, view, nodes }: Ports,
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
