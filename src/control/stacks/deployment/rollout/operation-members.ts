/** What differs for the services of a restart or a rotation. They have no revision, so their live specs are the basis. */
import { assert, type Instant } from '../../../../base/index.ts';
import {
  isJob,
  type OperationMember,
  type OperationSpec,
  type RevisionService,
  type Service,
  type ServiceProgress,
  type ServiceSpec,
  type StoredStack,
  withSkippedRun,
} from '../../../../model/index.ts';
import type { Change, Transaction, View } from '../../../../store/index.ts';
import { controlError } from '../../../errors.ts';
import { isCompletedOneShot, withoutRepetition } from '../../../replicas/state/index.ts';
import type { Write, WriteContext } from '../../../runtime/write-context.ts';
import { admit } from '../../../services/admission/index.ts';
import { replacePayload } from '../../../services/rotated/index.ts';
import { changeProgress } from '../../../services/update/index.ts';
import { admittedUpdate, serviceRestart } from '../../../services/writes/index.ts';
import { asRevisionService, specFor } from '../revisions/compare.ts';
import type { Readiness } from '../revisions/readiness.ts';
import { rollbackCheckOf, withReleaseCheck } from './release-checks.ts';

/**
 * Returns the services as an operation wants them, or as its rollback does. They follow the live specs, so scaling a
 * member meanwhile neither waits for the operation nor disturbs it.
 */
export function desiredMembers(view: View, operation: OperationSpec, isRollback: boolean): RevisionService[] {
  return operation.Members.flatMap((member) => {
    const live = view.get('service', member.ID);
    if (live === undefined) return [];
    const Spec = rotatedSpec(operation, member, live.Spec, isRollback);
    const DependsOn = member.DependsOn.filter(({ Service }) => view.byName('service', Service).length > 0);
    return { ...asRevisionService(live), Spec, DependsOn };
  });
}

function rotatedSpec(operation: OperationSpec, { Previous }: OperationMember, spec: ServiceSpec, isRollback: boolean) {
  if (operation.Kind !== 'rotation' || Previous === undefined) return spec;
  const { Payload, Replaced, Successor } = operation;
  return isRollback
    ? replacePayload(spec, Payload, [Successor], Previous)
    : replacePayload(spec, Payload, Replaced, Successor);
}

function memberOf({ Members }: OperationSpec, { ID }: Service): OperationMember {
  const member = Members.find((each) => each.ID === ID);
  assert(member !== undefined, 'a service of an operation is its member', { id: ID });
  return member;
}

interface MemberWrite {
  readonly operation: OperationSpec;
  readonly entry: ServiceProgress;
  readonly live: Service;
  readonly desired: RevisionService;
  readonly isRollback: boolean;
}

/** @throws {RucheError} If the service cannot be restarted or updated now. */
export function writeMember(view: View, stack: StoredStack, write: MemberWrite, context: WriteContext): Transaction {
  const { operation, entry, live, desired, isRollback } = write;
  if (isRollback) {
    // The restart that a rollback repeats may have failed, and a normal restart refuses such a service.
    const spec = entry.Action === 'update' ? desired.Spec : specFor(live, desired, 1);
    // A server that has exited with code 0 on the new content looks like a one-shot service, but the rotation has run it.
    const { transaction } = updateWithoutRun(view, live, spec, context, live.Internal.SkippedRun !== undefined);
    return withService(transaction, (service) => withReleaseCheck(service, rollbackCheckOf(stack, spec)));
  }
  const { transaction } =
    entry.Action === 'update'
      ? updateWithoutRun(view, live, desired.Spec, context)
      : serviceRestart(view, live, context, { repeats: memberOf(operation, live).MustComplete === true });
  // Requests that wait for a server must not continue before its new task listens.
  const { Listener } = entry.Baseline ?? {};
  return Listener === undefined
    ? transaction
    : withService(transaction, (service) => withReleaseCheck(service, { Listener }));
}

function withService(transaction: Transaction, update: (service: Service) => Service): Transaction {
  const changes = transaction.changes.map((change): Change => {
    const isService = change.kind === 'put' && change.table === 'service';
    return isService ? { ...change, object: update(change.object) } : change;
  });
  return { ...transaction, changes };
}

/**
 * Updates all replicas of a service, but runs no job and no completed one-shot service, because that could repeat a
 * migration. Those get the new spec with their next run.
 *
 * @throws {RucheError} If the service has a canary, or as `admittedUpdate` does.
 */
export function updateWithoutRun(
  view: View,
  service: Service,
  spec: ServiceSpec,
  context: WriteContext,
  isOneShot = isCompletedOneShot(view, service),
): Write {
  if (service.Internal.Canary !== undefined)
    throw controlError('stack-conflict', { reason: 'it has a canary; promote or cancel that first' });
  const { JobStatus, Internal } = service;
  const admitted = admit({ view, origin: 'rotation', live: service, spec });
  const options = { credentials: Internal.Credentials, skipsCanary: true };
  const write = admittedUpdate(view, service, admitted, options, context);
  const withoutRun = (updated: Service): Service => {
    const restored = Internal.SkippedRun === 'iteration' ? withSkippedRun(updated, 'iteration') : updated;
    if (isJob(spec) && JobStatus) return { ...restored, JobStatus };
    return isOneShot ? withoutRepetition(view, updated) : updated;
  };
  return { ...write, transaction: withService(write.transaction, withoutRun) };
}

/**
 * Adds the conditions of a change to a single service to the readiness of a member that has been written: a repeated
 * job must complete, and the old tasks must have stopped.
 */
export function memberReadiness(
  view: View,
  { operation, entry, live, isRollback }: Omit<MemberWrite, 'desired'>,
  readiness: Readiness,
  now: Instant,
): Readiness {
  // A rotation does not run a job, so the result of its last run says nothing about the new content.
  if (entry.Action === 'update' && isJob(live.Spec))
    return { state: 'settled', ready: 0, desired: 0, scanned: 0, message: 'it gets the content with its next run' };
  if (readiness.state === 'failed') return readiness;
  const forward = memberOf(operation, live).MustComplete ? 'repeat' : 'update';
  const change = { kind: isRollback ? 'rollback' : forward, version: live.Version.Index } as const;
  const { state, message } = changeProgress(view, live, change, now);
  const explained = { ...readiness, ...(message !== undefined && { message }) };
  if (state === 'failed') return { ...explained, state: 'failed' };
  if (readiness.state !== 'settled') return readiness;
  return state === 'waiting' ? { ...explained, state: 'ready' } : explained;
}
