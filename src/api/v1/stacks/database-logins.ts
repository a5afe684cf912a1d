/** Keeps the users and the passwords in the variables of a database equal to those that its server accepts. */
import { formatList, withTimeout } from '../../../base/index.ts';
import {
  contentOf,
  type DeploymentPlan,
  type Finding,
  finding,
  isKnownReady,
  type ReplacedPassword,
  type RotationScope,
} from '../../../control/index.ts';
import {
  type ChangedLogin,
  changedLogins,
  databaseMountOf,
  databaseOf,
  dataNameOf,
  describeChangedLogins,
  type LoginResult,
  nameOf,
  type PayloadReader,
  payloadReader,
  replicatesItself,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  stackId,
  volumesOfSnapshot,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { authorsCoverLiveServices } from '../../access/author-rules.ts';
import { apiError } from '../../errors.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';

const NODE_TIMEOUT_MS = 30_000;

/** A service with data, and the spec that it is about to get. */
interface LoginChange {
  readonly live: Service;
  readonly next: ServiceSpec;
  readonly logins: readonly ChangedLogin[];
  /** What those logins were before. */
  readonly earlier: readonly ChangedLogin[];
}

/**
 * Tries the new logins of an authorized plan, and returns a question for each one that cannot be tried. A rollback must
 * not depend on the server, so it only gets the questions. A database whose data returns too gets none, because the
 * restore sets its passwords.
 *
 * @throws {RucheError} `database-login-rejected` or `database-login-unverifiable`
 */
export async function checkPlannedLogins(
  ports: ApiPorts,
  plan: DeploymentPlan,
  signal: AbortSignal,
): Promise<Finding[]> {
  const { view, proposed } = plan;
  if (proposed.origin !== 'deploy') return plannedChanges(plan).flatMap(describeUnverified);
  for (const { next, volume, user } of plannedDatabases(plan))
    if (user === undefined) requireLastLogins(view, next, volume, payloadReader(proposed.view));
  return (await verify(ports, view, plannedChanges(plan), signal)).flatMap(describeUnverified);
}

/** Returns the databases of a plan whose data is not restored, each with the service that uses its volume now. */
function plannedDatabases({ proposed, submission }: DeploymentPlan) {
  const restored = (proposed.restores ?? []).flatMap(volumesOfSnapshot);
  return submission.changes.flatMap((change) => {
    const next = change.desired?.Spec;
    const volume = next && volumeOf(next);
    if (next === undefined || volume === undefined || replicatesItself(next) || restored.includes(volume)) return [];
    // A renamed service takes over the volume of its predecessor.
    const user = [change, ...submission.changes].find((each) => each.live && volumeOf(each.live.Spec) === volume)?.live;
    return { next, volume, user, namesake: change.live };
  });
}

function plannedChanges(plan: DeploymentPlan): LoginChange[] {
  const read = payloadReader(plan.proposed.view);
  return plannedDatabases(plan).flatMap(({ next, user, namesake }) => {
    const live = user ?? namesake;
    return live === undefined ? [] : describeChange(live, next, read, read);
  });
}

function describeChange(live: Service, next: ServiceSpec, read: PayloadReader, readNext: PayloadReader): LoginChange {
  const logins = changedLogins(live.Spec, next, read, readNext);
  return { live, next, logins, earlier: changedLogins(next, live.Spec, readNext, read) };
}

/** Returns the passwords of an authorized deployment that its rollback keeps, because the earlier ones no longer work. */
export async function findPlannedPasswords(
  ports: ApiPorts,
  plan: DeploymentPlan,
  signal: AbortSignal,
): Promise<ReplacedPassword[]> {
  if (plan.proposed.origin !== 'deploy') return [];
  const passwords = await findReplacedPasswords(ports, plan.view, plannedChanges(plan), signal);
  return passwords.length > 0 && authorsCoverLiveServices(plan.proposed) ? passwords : [];
}

/** Reports whether an authorized rotation brings a password that a database already has instead of the earlier one. */
export async function replacesPassword(
  ports: ApiPorts,
  view: View,
  scope: RotationScope,
  Data: string,
  signal: AbortSignal,
): Promise<boolean> {
  return (await findReplacedPasswords(ports, view, rotatedChanges(view, scope, Data), signal)).length > 0;
}

/** The earlier login is tried too, because an account of MySQL can have two passwords. */
async function findReplacedPasswords(
  ports: ApiPorts,
  view: View,
  changes: readonly LoginChange[],
  signal: AbortSignal,
): Promise<ReplacedPassword[]> {
  const passwords: ReplacedPassword[] = [];
  for (const change of changes) {
    for (const after of change.logins) {
      const before = change.earlier.find(({ login }) => login?.user === after.login?.user);
      if (before?.login === undefined || after.login === undefined) continue;
      if ((await tryLogin(ports, view, change, before, signal)) !== 'rejected') continue;
      if ((await tryLogin(ports, view, change, after, signal)) !== 'accepted') continue;
      passwords.push({ before: before.login.password, after: after.login.password });
    }
  }
  return passwords;
}

function volumeOf(spec: ServiceSpec): string | undefined {
  const mount = databaseMountOf(spec);
  return mount && dataNameOf(mount);
}

/**
 * No server can try a login on the data that a removed service has left, so that data keeps the logins of its last release.
 *
 * @throws {RucheError} `database-login-unverifiable`
 */
function requireLastLogins(view: View, next: ServiceSpec, volume: string, read: PayloadReader): void {
  const stack = view.get('stack', stackId(next.Labels?.[STACK_LABEL] ?? ''));
  if (stack === undefined || [...view.find('volumeRecord', 'volume', volume)].length === 0) return;
  const releases = stack.History.filter(({ State, Origin }) => State === 'succeeded' && Origin !== 'removal');
  const services = releases.flatMap((record) => contentOf(view, stack, record.Number).Services);
  const last = services.findLast(({ Spec }) => volumeOf(Spec) === volume)?.Spec;
  // A secret of that release may be gone.
  if (last === undefined || changedLogins(next, last, read).some(({ login }) => login === undefined)) return;
  const variables = changedLogins(last, next, read).flatMap((changed) => (changed.login ? changed.variables : []));
  if (variables.length > 0)
    throw apiError('database-login-unverifiable', { name: next.Name ?? '', volume, variables: formatList(variables) });
}

/**
 * Like `checkPlannedLogins`, for an authorized rotation.
 *
 * @throws {RucheError} `database-login-rejected`
 */
export async function checkRotatedLogins(
  ports: ApiPorts,
  view: View,
  scope: RotationScope,
  Data: string,
  signal: AbortSignal,
): Promise<Finding[]> {
  return (await verify(ports, view, rotatedChanges(view, scope, Data), signal)).flatMap(describeUnverified);
}

function rotatedChanges(view: View, { services, replaced }: RotationScope, Data: string): LoginChange[] {
  const read = payloadReader(view);
  const readRotated: PayloadReader = (file) => {
    const payload = read(file);
    return payload && replaced.some(({ ID }) => ID === file.id) ? { ...payload, Data } : payload;
  };
  const databases = services.filter(({ Spec }) => !replicatesItself(Spec));
  return databases.map((live) => describeChange(live, live.Spec, read, readRotated));
}

/** Returns the changes with only those logins for which the server has no verdict. */
function verify(ports: ApiPorts, view: View, changes: readonly LoginChange[], signal: AbortSignal) {
  return Array.fromAsync(changes, async (change): Promise<LoginChange> => {
    const unverified: ChangedLogin[] = [];
    for (const changed of change.logins) {
      const result = await tryLogin(ports, view, change, changed, signal);
      if (result === 'unknown') unverified.push(changed);
      if (result !== 'rejected') continue;
      const variables = formatList(changed.variables);
      throw apiError('database-login-rejected', { name: nameOf('service', change.live), variables });
    }
    return { ...change, logins: unverified };
  });
}

async function tryLogin(
  ports: ApiPorts,
  view: View,
  { live, next }: LoginChange,
  { login }: ChangedLogin,
  signal: AbortSignal,
): Promise<LoginResult> {
  const database = databaseOf(live.Spec) ?? databaseOf(next);
  const task = [...view.tasksOfService(live.ID)].find((each) => isKnownReady(view, each));
  const [nodeId, containerId] = [task?.NodeID, task?.Status.ContainerStatus?.ContainerID];
  if (login === undefined || database === undefined || nodeId === undefined || !containerId) return 'unknown';
  const attempt = { ...login, server: database.name, directory: database.directory };
  const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `trying a login to ${nameOf('service', live)}`, signal };
  return await withTimeout(ports.clock, deadline, (inner) =>
    requireVolumes(ports).tryLogin(nodeId, containerId, attempt, inner),
  );
}

function describeUnverified({ live, logins }: LoginChange): Finding[] {
  if (logins.length === 0) return [];
  const name = nameOf('service', live);
  const effect = describeChangedLogins(logins.flatMap(({ variables }) => variables));
  return [finding('question', 'data-at-risk', name, `${name}: ${effect}`)];
}
