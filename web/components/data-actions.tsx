// The dialogs that back up, restore and move the data of volumes. Each follows its work to the end, as its command does.
import { type ReactNode, useEffect, useState } from 'react';
import { formatList } from '../../src/base/index.ts';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { commandOf } from '../../src/commands/render.ts';
import {
  describeMovePlan,
  describeMoveResult,
  describeOperationStep,
  describeRestorePlan,
  describeRestorePoint,
  describeSavedSnapshots,
  describeSnapshot,
  parseReplica,
} from '../../src/contract/wording/volumes.ts';
import { describeVolumes, OPERATION_NOUNS } from '../../src/model/wording/index.ts';
import { send, useApi, v1 } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { bytes, dateTime, quote } from '../data/format.ts';
import type {
  BackupSnapshot,
  BackupStatus,
  MovePlanInfo,
  MoveRequest,
  Remedy,
  RestorePlanInfo,
  RestoreRequest,
  VolumeOperationInfo,
} from '../data/types.ts';
import { hasEnded, LOCAL_SNAPSHOTS, PROGRESS_MS, refreshVolumes } from '../data/volumes.ts';
import { Action, Confirm, Dismiss } from './action.tsx';
import { Bar, Command, Failure, Loading, Notice } from './basics.tsx';
import { Checkbox, Select } from './fields.tsx';
import { CancelOperation } from './moves.tsx';
import { Notices } from './plan.tsx';
import { PlannedAction } from './planned-action.tsx';

/** The end of a dialog that follows work in the cluster. It brings the page behind it up to date when that work ends. */
export function ProgressFooter({ isOver, children }: { isOver: boolean; children?: ReactNode }) {
  const { outage } = useCluster();
  useEffect(() => {
    if (isOver) refreshVolumes();
  }, [isOver]);
  return (
    <>
      {!isOver && outage && (
        <Notice tone="warn">
          The connection to the manager was lost, so this progress is stale. The dashboard of any other manager shows
          the result.
        </Notice>
      )}
      {!isOver && <small>The cluster continues if you hide this dialog.</small>}
      <Dismiss label={isOver ? 'Done' : 'Hide'}>{children}</Dismiss>
    </>
  );
}

type DescribeResult = (operation: VolumeOperationInfo) => string;

function OperationProgress({ id = '', describeResult }: { id: string | undefined; describeResult: DescribeResult }) {
  const { data, error } = useApi(v1('GET /volume-operations/{id}', { id }), { everyMs: PROGRESS_MS });
  return (
    <>
      {data ? (
        <OperationState operation={data} describeResult={describeResult} />
      ) : (
        <Notice tone="busy">Starting</Notice>
      )}
      <Failure error={error} />
      <ProgressFooter isOver={data !== undefined && hasEnded(data)}>
        {data && <CancelOperation operation={data} />}
      </ProgressFooter>
    </>
  );
}

function OperationState({
  operation,
  describeResult,
}: {
  operation: VolumeOperationInfo;
  describeResult: DescribeResult;
}) {
  const { Kind, Phase, ProgressBytes, TotalBytes, OldCopies, Message, UndoCommand, UndoSnapshots } = operation;
  if (Phase === 'failed')
    return (
      <Notice tone="bad">
        The {OPERATION_NOUNS[Kind]} has failed: {operation.Error}
      </Notice>
    );
  if (Phase !== 'complete')
    return (
      <>
        <Notice tone="busy">{describeOperationStep(operation)}</Notice>
        {ProgressBytes > 0 && <Bar tone="busy" value={ProgressBytes} max={TotalBytes} />}
      </>
    );
  return (
    <>
      <Notice tone="good">{describeResult(operation)}</Notice>
      {Message && <Notice tone="warn">{Message}.</Notice>}
      {UndoSnapshots && (
        <Action label="Undo" subject={`the ${OPERATION_NOUNS[Kind]}`} denied={undefined}>
          <UndoRestore name={operation.Stack ?? operation.Volumes[0] ?? ''} ids={UndoSnapshots} />
        </Action>
      )}
      {UndoCommand && !UndoSnapshots && (
        <div className="field">
          <small>To undo this</small>
          <Command text={UndoCommand} />
        </div>
      )}
      {OldCopies.map(({ Name, Hostname, IsTrashed }) => (
        <p key={`${Hostname} ${Name}`} className="muted">
          {Hostname} keeps the old copy {IsTrashed ? `of ${Name} in its trash for seven days` : `as ${Name}`}
          {IsTrashed && Hostname !== operation.Target ? ', unless it is empty.' : '.'}
        </p>
      ))}
    </>
  );
}

function UndoRestore({ name, ids }: { name: string; ids: readonly string[] }) {
  const { data, error } = useApi(LOCAL_SNAPSHOTS, { version: `undo ${ids}` });
  if (data === undefined || error) return <Loading error={error} />;
  const copies = ids.flatMap((id) => data.Snapshots.find(({ ID, Local }) => ID === id && !Local?.IsStandbyCopy) ?? []);
  const [first, ...others] = copies;
  if (first === undefined || copies.length < ids.length)
    return <Notice tone="bad">The replaced data has been deleted, or its node does not respond.</Notice>;
  return (
    <RestoreSnapshots name={name} snapshots={[first, ...others]}>
      This puts back the data from before the restore.
    </RestoreSnapshots>
  );
}

/** Moves a replica to its standby. With `acceptsDataLoss`, its node is lost, and the copy is used as it is. */
export function SwitchToStandby({
  replica,
  node,
  acceptsDataLoss,
}: {
  replica: string;
  node: string;
  acceptsDataLoss: boolean;
}) {
  const request = { ...parseReplica(replica), Node: node, AcceptsDataLoss: acceptsDataLoss };
  const submit = (options: Partial<MoveRequest>) =>
    send(v1('POST /volume-operations/move', { body: { ...request, ...options } }));
  const describe = (plan: MovePlanInfo) => ({
    steps: describeMovePlan(plan, dateTime),
    warnings: plan.Warnings,
    losses: plan.WritesMissingSince ? [`You lose what was written after ${dateTime(plan.WritesMissingSince)}.`] : [],
  });
  return (
    <PlannedAction
      verb="Switch"
      name={request.Service}
      command={
        acceptsDataLoss
          ? commandOf({ Kind: 'switch-to-standby', Replica: replica, Node: node })
          : commandLine(COMMAND.volumeMove, replica, node)
      }
      fetchPlan={() => submit({ DryRun: true })}
      describe={describe}
      run={(plan) => submit({ Confirmed: plan.NeedsConfirmation })}
      result={(plan) => (
        <OperationProgress id={plan.ID} describeResult={(operation) => describeMoveResult(plan, operation, dateTime)} />
      )}
    />
  );
}

/**
 * @param siblings The snapshots that show the other volumes of the replica at the same instant.
 * @param dumpTargets The volumes among which the user must choose those that a dump replaces.
 */
export function Restore({
  volume,
  snapshot,
  siblings,
  dumpTargets,
}: {
  volume: string;
  snapshot: BackupSnapshot;
  siblings: readonly BackupSnapshot[];
  dumpTargets: readonly string[];
}) {
  const targets = useCluster().nodes.filter(
    ({ State, Availability }) => State === 'ready' && Availability === 'active',
  );
  const [nodeId, setNodeId] = useState('');
  const [includesSiblings, setIncludesSiblings] = useState(snapshot.Local?.TrashedAt !== undefined);
  const [Volumes, setVolumes] = useState<string[]>([]);
  const selectNode = (id: string) => {
    setNodeId(id);
    // The services of a group move together, so all of their volumes must arrive.
    if (id !== '') setIncludesSiblings(true);
  };
  return (
    <RestoreSnapshots
      name={volume}
      snapshots={includesSiblings ? [snapshot, ...siblings] : [snapshot]}
      nodeId={nodeId}
      emptiedVolumes={Volumes}
    >
      <Select
        label="Restore on"
        value={nodeId}
        onChange={selectNode}
        options={{
          '': 'The node that has the volume',
          ...Object.fromEntries(targets.map(({ ID, Name }) => [ID, Name])),
        }}
      />
      {dumpTargets.map((name) => (
        <Checkbox
          key={name}
          label={`Empty ${name}, because the dump replaces it`}
          checked={Volumes.includes(name)}
          onChange={(checked) => setVolumes(checked ? [...Volumes, name] : Volumes.filter((other) => other !== name))}
        />
      ))}
      {siblings.length > 0 && (
        <Checkbox
          label={`Also restore ${formatList(siblings.flatMap(({ Volume }) => Volume ?? []))}, so that the volumes match`}
          checked={includesSiblings}
          onChange={setIncludesSiblings}
        />
      )}
    </RestoreSnapshots>
  );
}

/**
 * Restores snapshots of one instant in one operation.
 *
 * @param name What the user types to accept the loss.
 * @param nodeId The node to restore on. If it is empty, the data stays on its node.
 * @param emptiedVolumes The volumes that a dump replaces.
 */
export function RestoreSnapshots({
  name,
  snapshots,
  nodeId = '',
  emptiedVolumes: Volumes = [],
  children,
}: {
  name: string;
  snapshots: readonly [BackupSnapshot, ...BackupSnapshot[]];
  nodeId?: string;
  emptiedVolumes?: string[];
  children: ReactNode;
}) {
  const Snapshots = snapshots.map(({ ID }) => ID);
  const submit = (options: Partial<RestoreRequest>) =>
    send(
      v1('POST /volume-operations/restore', {
        body: { Snapshots, ...(Volumes.length > 0 && { Volumes }), ...options },
      }),
    );
  const flags = [
    ...Snapshots.map((id) => `--snapshot ${quote(id.slice(0, 8))}`),
    ...Volumes.map((name) => `--volume ${quote(name)}`),
    ...(nodeId ? [`--node ${nodeId}`] : []),
  ];
  const describe = (plan: RestorePlanInfo) => {
    const loss = `This undoes all writes to ${formatList(plan.Volumes.map(({ Name }) => Name))} after ${describeRestorePoint(snapshots, dateTime)}.`;
    return {
      steps: describeRestorePlan(plan, snapshots, dateTime),
      warnings: plan.Warnings,
      losses: plan.NeedsConfirmation ? [loss] : [],
    };
  };
  return (
    <PlannedAction
      verb="Restore"
      name={name}
      command={[COMMAND.volumeRestore, ...flags].join(' ')}
      fetchPlan={() => submit({ ...(nodeId && { Node: nodeId }), DryRun: true })}
      describe={describe}
      run={(plan) => submit({ Node: plan.NodeID, Confirmed: plan.NeedsConfirmation })}
      result={({ ID }) => (
        <OperationProgress
          id={ID}
          describeResult={({ Volumes, Target }) => `Restored ${describeVolumes(Volumes)} on ${Target}.`}
        />
      )}
    >
      {children}
    </PlannedAction>
  );
}

function Success({ lines }: { lines: readonly string[] }) {
  return (
    <>
      <Notices tone="good" texts={lines} />
      <ProgressFooter isOver />
    </>
  );
}

export function ResetVolume({ remedy }: { remedy: Extract<Remedy, { RecordID: string }> }) {
  const { Volume: Name, NodeID: Node } = remedy;
  const submit = (Plan?: string) => send(v1('POST /volume-records/reset', { body: { Name, Node, Plan } }));
  return (
    <PlannedAction
      verb="Reset"
      name={Name}
      command={commandOf(remedy)}
      fetchPlan={() => submit()}
      describe={({ Steps }) => ({
        steps: Steps,
        warnings: [],
        losses: [`The services continue without the recorded data of ${Name}.`],
      })}
      run={({ Fingerprint }) => submit(Fingerprint)}
      result={() => <Success lines={[`Reset ${Name}.`]} />}
    />
  );
}

export function TakeSnapshot({ volume }: { volume: string }) {
  return (
    <Confirm
      verb="Take the snapshot"
      command={commandLine(COMMAND.volumeSnapshotCreate, volume)}
      run={() => send(v1('POST /local-snapshots', { body: { Name: volume } }))}
      result={(snapshots) => (
        <Success lines={snapshots.map((snapshot) => `Created ${describeSnapshot(snapshot, dateTime)}.`)} />
      )}
    >
      A snapshot lets you return to this moment. It stays on the volume's node, so it is not a backup.
    </Confirm>
  );
}

/** Backs up a service, or else the cluster state. */
export function BackUp({ service }: { service: string | undefined }) {
  const request =
    service === undefined ? v1('POST /backups/state') : v1('POST /services/{id}/backup', { id: service, body: {} });
  return (
    <Confirm
      verb="Back up"
      command={commandOf({ Kind: 'back-up', ...(service && { Service: service }) })}
      run={() => send(request)}
      result={(started) => <BackupProgress started={started} />}
    >
      {service === undefined
        ? 'This saves the cluster state in the backup repository. The command also saves the data of all services.'
        : `This saves the data of ${service} in the backup repository. If the service has neither snapshots nor a backup command, it may be paused while its files are read.`}
    </Confirm>
  );
}

function BackupProgress({ started }: { started: BackupStatus }) {
  // A backup that fails immediately may have ended before the response.
  const request = started.PendingRequest ?? started.ServedRequest;
  // The version keeps out a cached list from before the request.
  const { data, error } = useApi(v1('GET /backups'), { everyMs: PROGRESS_MS, version: `request ${request}` });
  const status = data === undefined ? started : data.find(({ ServiceID }) => ServiceID === started.ServiceID);
  const isPending = request !== undefined && status?.PendingRequest === request;
  const served = request !== undefined && status?.ServedRequest === request ? status : undefined;
  return (
    <>
      {isPending ? (
        <Notice tone="busy">
          {status.ProgressBytes ? `Read ${bytes(status.ProgressBytes)}` : `Backing up ${started.Name}`}
        </Notice>
      ) : (
        <BackupResult served={served} />
      )}
      <Failure error={error} />
      <ProgressFooter isOver={!isPending} />
    </>
  );
}

function BackupResult({ served }: { served: BackupStatus | undefined }) {
  // A later backup must not replace the result of this one.
  const [status] = useState(served);
  if (status === undefined) return <Notice tone="bad">The backup was canceled, or the repository was changed.</Notice>;
  if (status.State === 'failed') return <Notice tone="bad">The backup has failed: {status.Problem}</Notice>;
  return (
    <>
      <Notices tone="good" texts={describeSavedSnapshots(status)} />
      <Notices tone="warn" texts={status.Warnings ?? []} />
    </>
  );
}
