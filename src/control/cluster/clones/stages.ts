/** Submits the stages of a clone as ordinary deployments of its stack. */
import { assert } from '../../../base/index.ts';
import {
  type BackupSnapshot,
  type Clone,
  type ClonePayload,
  type ClonePlan,
  type CloneService,
  type CloneStage,
  databaseMountOf,
  nameInCopy,
  type PayloadKind,
  payloadOf,
  type RevisionService,
  rebuildsVolumes,
  type ServiceSpec,
  STACK_LABEL,
  type VolumeStep,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { approvalOf, planRestore } from '../../data/operations/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { allOf, unchanged } from '../../runtime/writes.ts';
import { planDeployment, unrestrictedCaller } from '../../stacks/deployment/index.ts';
import { cloneImpossible } from './errors.ts';
import { statusUpdate } from './records.ts';
import { dataVolumesOf } from './seal.ts';
import { nameOfService } from './selection.ts';

export function planOf({ ID, Internal }: Clone): ClonePlan {
  assert(Internal.Plan !== undefined, 'a clone has its plan from its admission until its end', { id: ID });
  return Internal.Plan;
}

export function stageOf(clone: Clone): CloneStage {
  const stage = planOf(clone).Stages[clone.Status.Stage];
  assert(stage !== undefined, 'an active clone is at one of its stages', { id: clone.ID });
  return stage;
}

/** Returns the new versions of the services whose entry points a rehearsal checks. */
export function comparedServices(clone: Clone): CloneService[] {
  const release = planOf(clone).Stages.find(({ Kind }) => Kind === 'release');
  return release?.Services.filter(({ EntryPoints }) => EntryPoints !== undefined) ?? [];
}

/**
 * Returns the next write toward the current stage: the creation of one network, secret or config, or else the submission.
 * The secrets together may be too large for one Raft entry.
 *
 * @throws {RucheError} If the stage cannot be deployed.
 */
export function nextStageWrite(view: View, clone: Clone, { now, random }: WriteContext): Transaction {
  const { Networks: networks, Payloads } = planOf(clone);
  const payloadsOf = (kind: PayloadKind) =>
    Payloads.filter(({ Kind }) => Kind === kind).map((payload) => withData(view, payload));
  const request = {
    kind: 'clone',
    stack: clone.Spec.Name,
    services: stageOf(clone).Services.map((service) => onItsNode(clone, service)),
    networks,
    payloads: { secret: payloadsOf('secret'), config: payloadsOf('config') },
  } as const;
  const { User, TimeoutMs: timeoutMs } = clone.Spec;
  const volumeSteps = [...fileSteps(view, clone), ...dumpSteps(clone)];
  const inputs = { now, random, caller: unrestrictedCaller(User), timeoutMs, volumeSteps };
  const { proposed, submission } = planDeployment(view, request, inputs);
  const [preparation] = proposed.preparations;
  // Nothing may be created after the clone has ended, because its removal may be over by then.
  if (preparation !== undefined)
    return allOf([{ preconditions: [unchanged('clone', clone)], changes: [] }, preparation]);
  assert(submission.transaction !== undefined, 'each deployment of a preview stores a revision');
  return allOf([statusUpdate(clone, { State: 'deploying' }), submission.transaction]);
}

function withData(view: View, { Kind, OriginID, Spec }: ClonePayload) {
  if (Spec.Data !== undefined) return Spec;
  const source = view.byName(Kind, Spec.Name ?? '')[0] ?? view.get(Kind, OriginID);
  if (source === undefined) throw cloneImpossible(`a ${Kind} of the stack has been removed in the meantime`);
  return { ...Spec, Data: payloadOf(source).Data };
}

function onItsNode({ Internal }: Clone, sealed: CloneService): RevisionService {
  const { Origin: _origin, IsJob: _isJob, EntryPoints: _entryPoints, ...service } = sealed;
  const nodeId = Internal.Nodes?.[nameOfService(service)];
  if (nodeId === undefined) return service;
  const { TaskTemplate = {} } = service.Spec;
  const Constraints = [...(TaskTemplate.Placement?.Constraints ?? []), `node.id==${nodeId}`];
  const Placement = { ...TaskTemplate.Placement, Constraints };
  return { ...service, Spec: { ...service.Spec, TaskTemplate: { ...TaskTemplate, Placement } } };
}

/** One operation restores the volumes of one instant, if the stack's name gives them their names in the clone. */
function fileSteps(view: View, clone: Clone): VolumeStep[] {
  const { Name: stack, Stack: original } = clone.Spec;
  const services = planOf(clone).Stages.flatMap(({ Services }) => Services);
  const targetOf = ({ Volume = '' }: BackupSnapshot) => nameInCopy(stack, original, Volume);
  const nodeIdOf = (snapshot: BackupSnapshot) => {
    const user = services.find(({ Spec }) => dataVolumesOf(Spec).some(({ name }) => name === targetOf(snapshot)));
    return user && clone.Internal.Nodes?.[nameOfService(user)];
  };
  const hasPlainName = ({ Stack, Volume }: BackupSnapshot) => Stack === original && Volume?.startsWith(`${original}_`);
  const operationOf = (snapshot: BackupSnapshot) => {
    const { ID, Local, NodeID, Service, Time } = snapshot;
    return hasPlainName(snapshot) ? [Local ? '' : Service, NodeID, Time, nodeIdOf(snapshot)].join() : ID;
  };
  const files = stageOf(clone).Snapshots.filter(({ Kind }) => Kind === 'files');
  return Array.from(Map.groupBy(files, operationOf).values(), (snapshots) => {
    const [first] = snapshots;
    assert(first !== undefined, 'a group is not empty');
    const node = view.get('node', nodeIdOf(first) ?? '');
    if (node === undefined) throw cloneImpossible(`the files of ${first.Volume} cannot be used; choose a dump`);
    const name = hasPlainName(first) ? undefined : targetOf(first);
    const approval = approvalOf(planRestore(view, { snapshots, node, name, stack }));
    return { Kind: 'restore', Snapshots: snapshots, Stack: stack, ...(name && { Name: name }), ...approval };
  });
}

/** A service starts empty, and then loads its dump. The steps are in the order in which the services start. */
function dumpSteps(clone: Clone): VolumeStep[] {
  const { Name: stack } = clone.Spec;
  const { Services, Snapshots } = stageOf(clone);
  return Services.flatMap(({ Origin, Spec }) => {
    const dump = Snapshots.find(({ Kind, Service }) => Kind === 'dump' && Service === Origin);
    if (dump === undefined) return [];
    const names = dataVolumesOf(Spec).flatMap(({ name, isWritable }) => (isWritable ? name : []));
    const Volumes = names.map((Name) => ({ Name, Labels: { [STACK_LABEL]: stack } }));
    // A later stage finds the data of an earlier one in the volume.
    const IsInPlace = clone.Status.Stage === 0 && startsWithNewDatabase(clone, Spec);
    return {
      Kind: 'restore',
      Snapshots: [dump],
      Stack: stack,
      Loader: Spec.Name ?? '',
      ...(IsInPlace && { IsInPlace }),
      ...(!rebuildsVolumes(Spec) && { Volumes: emptiedVolumes(Spec, names) }),
      Approved: { ServiceIDs: [], Volumes },
    };
  });
}

/** Reports whether a service is a single database server whose data directory gets no files in the current stage. */
function startsWithNewDatabase(clone: Clone, spec: ServiceSpec): boolean {
  const { Name, Stack } = clone.Spec;
  const volume = databaseMountOf(spec)?.Source;
  if (rebuildsVolumes(spec) || !dataVolumesOf(spec).some(({ name }) => name === volume)) return false;
  const files = stageOf(clone).Snapshots.filter(({ Kind }) => Kind === 'files');
  return files.every(({ Volume = '' }) => nameInCopy(Name, Stack, Volume) !== volume);
}

/** A database loads its dump into its data directory, and keeps the files that the clone has restored in its other volumes. */
function emptiedVolumes(spec: ServiceSpec, names: readonly string[]): readonly string[] {
  const database = names.filter((name) => name === databaseMountOf(spec)?.Source);
  return database.length > 0 ? database : names;
}
