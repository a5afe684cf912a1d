// `ruche node replace` without a new machine, because adding one needs SSH.
import { useState } from 'react';
import { useLocation } from 'wouter';
import { commandOf } from '../../src/commands/render.ts';
import { describeReplacement, nodeAddCommand } from '../../src/contract/wording/recovery.ts';
import { inheritedLabels } from '../../src/model/node/machine-labels.ts';
import { send, useApi, v1 } from '../data/api.ts';
import { dateTime, sentence } from '../data/format.ts';
import type { State } from '../data/states.ts';
import type { NodeSummary, RecoveryPlan, RecoveryProgress } from '../data/types.ts';
import { PROGRESS_MS } from '../data/volumes.ts';
import { Command, Failure, Loading, Notice } from './basics.tsx';
import { BackUp, ProgressFooter } from './data-actions.tsx';
import { Checkbox } from './fields.tsx';
import { PlannedAction } from './planned-action.tsx';

const settingsOf = ({ Role, Labels }: NodeSummary) => ({ role: Role, labels: inheritedLabels({ Labels }) });

export function ReplaceNode({ node }: { node: NodeSummary }) {
  const [, navigate] = useLocation();
  const [Force, setForce] = useState(false);
  const submit = (DryRun: boolean) => send(v1('POST /nodes/{id}/recovery', { id: node.ID, body: { DryRun, Force } }));
  const describe = (plan: RecoveryPlan) => ({
    // The dialog may be hidden before the end, so it cannot promise the backup of the state. It offers that afterward.
    ...describeReplacement({ ...plan, CanBackUp: false }, { name: node.Name, ...settingsOf(node) }, dateTime),
    losses: [
      `You give up ${node.Name}, with all data that exists only there. To lose nothing, start it again instead.`,
      ...plan.Items.map(describeItem),
    ],
  });
  const run = async () => {
    const plan = await submit(false);
    // The node's own page no longer exists.
    navigate('/');
    return plan;
  };
  const forceField = (
    <Checkbox label="Force it, because I know that the machine is off" checked={Force} onChange={setForce} />
  );
  return (
    <PlannedAction
      overrides={!Force && forceField}
      verb="Replace"
      name={node.Name}
      command={commandOf({ Kind: 'replace-node', NodeID: node.ID }) + (Force ? ' --force' : '')}
      fetchPlan={() => submit(true)}
      describe={describe}
      run={run}
      result={(plan) => <Progress node={node} plan={plan} />}
    >
      {Force && forceField}
    </PlannedAction>
  );
}

function describeItem({ Name, Snapshot }: RecoveryPlan['Items'][number]): string {
  if (Snapshot === undefined)
    return `${Name} has no backup. Its services wait until you supply the data or give it up.`;
  return `${Name} is restored from its backup of ${dateTime(Snapshot.Time)}.`;
}

/** Lists the volumes and the services that are not back yet. Only the `busy` ones can return without the user. */
function findMissing(
  { Services: required, Failing = [] }: RecoveryPlan,
  { IsWorking, Volumes, Services }: RecoveryProgress,
): State[] {
  const volumes = Volumes.map(
    ({ IsBlocked, Message }): State => ({ tone: IsBlocked ? 'bad' : 'busy', label: sentence(Message) }),
  );
  if (IsWorking) return [{ tone: 'busy', label: 'Restoring the data' }, ...volumes];
  const affected = Services.filter(({ Name }) => (required?.includes(Name) ?? true) || Failing.includes(Name));
  const services = affected.map(
    ({ Name, Reason, Unstable, Unplaced }): State => ({
      tone: Unplaced === Unstable ? 'warn' : 'busy',
      label: `${Name}: ${Reason}`,
    }),
  );
  return [...volumes, ...services];
}

function Progress({ node, plan }: { node: NodeSummary; plan: RecoveryPlan }) {
  const [isBackingUp, setBackingUp] = useState(false);
  // The version keeps out the cached result of an earlier recovery.
  const { data, error } = useApi(v1('GET /recovery'), { everyMs: PROGRESS_MS, version: node.ID });
  if (isBackingUp) return <BackUp service={undefined} />;
  const missing = data && findMissing(plan, data);
  const isOver = missing?.every(({ tone }) => tone !== 'busy') ?? false;
  return (
    <>
      <Notice tone="good">
        Removed {node.Name}. {missing?.length === 0 && 'Its services are running on other nodes.'}
      </Notice>
      {missing ? (
        missing.map(({ tone, label }) => (
          <Notice key={label} tone={tone}>
            {label}
          </Notice>
        ))
      ) : (
        <Loading />
      )}
      <Failure error={error} />
      <div className="field">
        <small>To add a machine in its place, run this where you have SSH access to it</small>
        <Command text={nodeAddCommand(settingsOf(node), ['USER@HOST'])} />
      </div>
      <ProgressFooter isOver={isOver}>
        {isOver && plan.CanBackUp && (
          <button type="button" className="primary" onClick={() => setBackingUp(true)}>
            Back up the cluster state
          </button>
        )}
      </ProgressFooter>
    </>
  );
}
