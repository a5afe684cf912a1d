import { useMutation } from '@tanstack/react-query';
import { useState } from 'react';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { describeMovePlan, describeOperationStep } from '../../src/contract/wording/volumes.ts';
import { OPERATION_NOUNS } from '../../src/model/wording/index.ts';
import { refresh, send, useApi, v1 } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import { isActive, type State } from '../data/states.ts';
import type { DataReplica, DrainEffect, MoveRequest, NodeSummary, VolumeOperationInfo } from '../data/types.ts';
import { hasEnded, isCancelable, OPERATIONS, PROGRESS_MS, VOLUMES_MS } from '../data/volumes.ts';
import { Ago, Badge, Card, Command, Failure, Notice, Table } from './basics.tsx';
import { Select } from './fields.tsx';
import { PlanSteps } from './planned-action.tsx';

export const phases: Readonly<Record<VolumeOperationInfo['Phase'], State>> = {
  staging: { tone: 'busy', label: 'Copying' },
  stopping: { tone: 'busy', label: 'Stopping' },
  finishing: { tone: 'busy', label: 'Verifying' },
  upgrading: { tone: 'busy', label: 'Upgrading' },
  swapping: { tone: 'busy', label: 'Renaming' },
  switching: { tone: 'busy', label: 'Switching' },
  opening: { tone: 'busy', label: 'Starting' },
  initializing: { tone: 'busy', label: 'Initializing' },
  loading: { tone: 'busy', label: 'Loading' },
  restarting: { tone: 'busy', label: 'Restarting' },
  resuming: { tone: 'busy', label: 'Restarting' },
  reverting: { tone: 'warn', label: 'Reverting' },
  starting: { tone: 'busy', label: 'Starting' },
  complete: { tone: 'good', label: 'Complete' },
  failed: { tone: 'bad', label: 'Failed' },
};

export function CancelOperation({ operation }: { operation: VolumeOperationInfo }) {
  const cancel = useMutation({
    mutationFn: () => send(v1('POST /volume-operations/{id}/cancel', { id: operation.ID })),
    onSuccess: refresh(OPERATIONS),
  });
  if (!isCancelable(operation) || denial.operate(operation.Stack)) return null;
  return (
    <>
      <Failure error={cancel.error} />
      <button type="button" className="quiet" onClick={() => cancel.mutate()}>
        Cancel the {OPERATION_NOUNS[operation.Kind]}
      </button>
    </>
  );
}

function OperationTable({ operations }: { operations: VolumeOperationInfo[] }) {
  return (
    <Table
      rows={operations.toReversed()}
      empty="No data was moved, restored or imported."
      columns={{
        Operation: ({ Kind, Replica, Volumes }) => `${OPERATION_NOUNS[Kind]} of ${Replica ?? Volumes.join(', ')}`,
        Data: ({ Source, Target }) => `${Source} to ${Target}`,
        Started: ({ CreatedAt }) => <Ago time={CreatedAt} />,
        State: ({ Phase }) => <Badge {...phases[Phase]} />,
        Details: (operation) => (
          <span className="muted">{describeOperationStep(operation) ?? sentence(operation.Error ?? '')}</span>
        ),
        Actions: (operation) => <CancelOperation operation={operation} />,
      }}
    />
  );
}

/** The moves, restores and imports of the last day. It renders nothing if there are none. */
export function VolumeOperations() {
  const { data = [] } = useApi(OPERATIONS, { everyMs: VOLUMES_MS });
  if (data.length === 0) return null;
  return (
    <Card title="Moves, restores and imports">
      <OperationTable operations={data} />
    </Card>
  );
}

export function useDrainPreview(node: NodeSummary) {
  const { tasksByNode } = useCluster();
  return useApi(v1('GET /nodes/{id}/drain-preview', { id: node.ID }), {
    everyMs: 5_000,
    version: `${node.Version} ${tasksByNode.get(node.ID)?.filter(isActive).length}`,
  });
}

/** Returns the replicas with a volume that no standby takes over. A job has no task to move, but it can share such a volume. */
function leftByDrain(replicas: readonly DataReplica[], effects: readonly DrainEffect[]): DataReplica[] {
  const usesStandby = (replica: DataReplica) => {
    const own = effects.filter(({ ServiceID }) => ServiceID === replica.ServiceID);
    return own.length > 0 && own.every(({ UsesStandby }) => UsesStandby);
  };
  const moving = new Set(replicas.filter(usesStandby).flatMap(({ Volumes }) => Volumes));
  return replicas.filter(({ Volumes }) => Volumes.length === 0 || Volumes.some((name) => !moving.has(name)));
}

/** Offers to move the data that a drain would leave behind. */
export function MoveOffer({ node }: { node: NodeSummary }) {
  const preview = useDrainPreview(node);
  const { data: all } = useApi(OPERATIONS, { everyMs: PROGRESS_MS });
  // The moves that had ended before the dialog was opened are on the page of the volumes.
  const [earlier, setEarlier] = useState<readonly string[]>();
  if (all !== undefined && earlier === undefined) setEarlier(all.filter(hasEnded).map(({ ID }) => ID));
  const moves = (all ?? []).filter(
    ({ ID, Kind, Source }) => Kind === 'node' && Source === node.Name && !earlier?.includes(ID),
  );
  const { data: onNode = [], error } = useApi(v1('GET /nodes/{id}/data-replicas', { id: node.ID }), {
    everyMs: VOLUMES_MS,
    version: moves.map(({ Phase }) => Phase).join(),
  });
  const isLoading = preview.data === undefined && !preview.error;
  const replicas = isLoading ? [] : leftByDrain(onNode, preview.data ?? []);
  const isMoving = ({ Name }: DataReplica) => moves.some((move) => move.Replica === Name && isCancelable(move));
  const remaining = replicas.filter((replica) => !isMoving(replica));
  if (replicas.length + moves.length === 0) return <Failure error={error} />;
  return (
    <div className="stack">
      {replicas.length > 0 && (
        <Notice tone="warn">
          A drain leaves the data of {replicas.map(({ Name }) => Name).join(', ')} on this node. Move it first.
        </Notice>
      )}
      {remaining.length > 0 && <MoveForm source={node} replicas={remaining} />}
      {moves.length > 0 && <OperationTable operations={moves} />}
      <h3>Effect of the drain</h3>
    </div>
  );
}

function MoveForm({ source, replicas }: { source: NodeSummary; replicas: readonly DataReplica[] }) {
  const targets = useCluster().nodes.filter(
    ({ ID, State: state, Availability }) => ID !== source.ID && state === 'ready' && Availability === 'active',
  );
  const [replicaName, setReplicaName] = useState('');
  const [targetId, setTargetId] = useState('');
  const start = useMutation({
    mutationFn: (request: MoveRequest) => send(v1('POST /volume-operations/move', { body: request })),
    onSuccess: refresh(OPERATIONS),
  });
  const replica = replicas.find(({ Name }) => Name === replicaName) ?? replicas[0];
  const target = targets.find(({ ID }) => ID === targetId) ?? targets[0];
  if (replica === undefined || target === undefined) return <p className="muted">No other node can take the data.</p>;
  const request = { Service: replica.ServiceID, Slot: replica.Slot, Node: target.ID };
  const { Service, Slot, Node, DryRun } = start.variables ?? {};
  const isPlanned = DryRun === true && Service === request.Service && Slot === request.Slot && Node === request.Node;
  const plan = isPlanned ? start.data : undefined;
  return (
    <>
      <div className="row">
        <Select
          label="Replica"
          value={replica.Name}
          options={Object.fromEntries(replicas.map(({ Name }) => [Name, Name]))}
          onChange={setReplicaName}
        />
        <Select
          label="Target node"
          value={target.ID}
          options={Object.fromEntries(targets.map(({ ID, Name }) => [ID, Name]))}
          onChange={setTargetId}
        />
      </div>
      {plan && <PlanSteps steps={describeMovePlan(plan)} warnings={plan.Warnings} />}
      <Command text={commandLine(COMMAND.volumeMove, replica.Name, target.Name)} />
      <div className="row">
        <button
          type="button"
          className={plan && 'primary'}
          disabled={start.isPending}
          onClick={() => start.mutate(plan ? { ...request, Confirmed: true } : { ...request, DryRun: true })}
        >
          {plan ? 'Move the data' : 'Plan the move'}
        </button>
        <Failure error={start.error} />
      </div>
    </>
  );
}
