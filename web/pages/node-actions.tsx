import { useState } from 'react';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { Action, Confirm } from '../components/action.tsx';
import { Badge, Command, Loading, Table } from '../components/basics.tsx';
import { Entries } from '../components/entries.tsx';
import { MoveOffer, useDrainPreview } from '../components/moves.tsx';
import { ServiceLink } from '../components/objects.tsx';
import { get, post, useApi } from '../data/api.ts';
import { useCluster, useStatus } from '../data/cluster.ts';
import { changeFlags, count, quote, sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import type { State } from '../data/states.ts';
import type { DrainEffect, Node, NodeSummary } from '../data/types.ts';

type NodeProps = { node: NodeSummary };

export const labelsOf = ({ Labels }: NodeSummary) => Object.entries(Labels).map(([key, value]) => `${key}=${value}`);

async function update({ ID, Version }: NodeSummary, change: Partial<Node['Spec']>): Promise<void> {
  const { Spec } = await get<Node>(`/nodes/${ID}`);
  await post(`/nodes/${ID}/update?version=${Version}`, { ...Spec, ...change });
}

export function NodeActions({ node }: NodeProps) {
  const managers = useCluster().nodes.filter(({ Role }) => Role === 'manager').length;
  const shared = { subject: node.Name, denied: denial.privilege('nodes') };
  const [verb, Role, remaining] =
    node.Role === 'manager'
      ? (['Demote', 'worker', managers - 1] as const)
      : (['Promote', 'manager', managers + 1] as const);
  return (
    <>
      <Action label="Label" {...shared}>
        <EditLabels node={node} />
      </Action>
      <Action
        key={verb}
        label={verb}
        {...shared}
        denied={shared.denied ?? (remaining === 0 ? 'This is the only manager.' : undefined)}
      >
        <Confirm
          verb={verb}
          isDestructive={Role === 'worker'}
          command={commandLine(COMMAND.nodeUpdate, '--role', Role, node.Name)}
          run={() => update(node, { Role })}
        >
          The cluster will have {count(remaining, 'manager')}, of which {Math.floor(remaining / 2) + 1} must be
          reachable.
        </Confirm>
      </Action>
      {node.Availability !== 'active' && (
        <Action label="Activate" kind="primary" {...shared}>
          <Confirm
            verb="Activate"
            command={commandLine(COMMAND.nodeUpdate, '--availability', 'active', node.Name)}
            run={() => update(node, { Availability: 'active' })}
          >
            The node accepts new tasks again. Running tasks do not move back to it.
          </Confirm>
        </Action>
      )}
      {node.Availability !== 'drain' && (
        <Action label="Drain" {...shared}>
          <MoveOffer node={node} />
          <Confirm
            verb="Drain"
            isDestructive
            command={commandLine(COMMAND.nodeUpdate, '--availability', 'drain', node.Name)}
            run={() => update(node, { Availability: 'drain' })}
          >
            <DrainPreview node={node} />
          </Confirm>
        </Action>
      )}
    </>
  );
}

function EditLabels(props: NodeProps) {
  // The update names the version that the user saw, so it cannot undo someone else's change.
  const [node] = useState(props.node);
  const [entries, setEntries] = useState(labelsOf(node));
  const filled = entries.filter((entry) => entry.trim() !== '');
  const Labels = Object.fromEntries(
    filled.map((entry) => entry.split('=')).map(([key, ...value]) => [key, value.join('=')]),
  );
  const flags = changeFlags('label', labelsOf(node), filled);
  return (
    <Confirm
      verb="Apply"
      isDisabled={flags.length === 0}
      command={[COMMAND.nodeUpdate, ...flags, quote(node.Name)].join(' ')}
      run={() => update(node, { Labels })}
    >
      Tasks leave the node if it no longer meets their constraints.
      <Entries noun="label" entries={entries} onChange={setEntries} />
    </Confirm>
  );
}

const outcomes: Record<DrainEffect['Outcome'], State> = {
  pending: { tone: 'bad', label: 'Cannot move' },
  'moves-without-data': { tone: 'warn', label: 'Moves without data' },
  stops: { tone: 'idle', label: 'Stops' },
  moves: { tone: 'good', label: 'Moves' },
};

function DrainPreview({ node }: NodeProps) {
  const { serviceById } = useCluster();
  const { data, error } = useDrainPreview(node);
  if (data === undefined) return <Loading error={error} />;
  const rows = Object.keys(outcomes)
    .flatMap((outcome) => data.filter(({ Outcome }) => Outcome === outcome))
    .map((effect) => ({
      ...effect,
      ID: effect.ServiceID + effect.Outcome,
      service: serviceById.get(effect.ServiceID),
    }));
  return (
    <Table
      rows={rows}
      empty="The node has no tasks to move."
      columns={{
        Service: ({ service }) => service && <ServiceLink service={service} />,
        Tasks: ({ Tasks }) => Tasks,
        Outcome: ({ Outcome }) => <Badge {...outcomes[Outcome]} />,
        Reason: ({ Reason }) => <span className="muted">{sentence(Reason)}</span>,
      }}
    />
  );
}

export function JoinCommands() {
  const { data, error } = useApi<{ JoinTokens: Record<'Worker' | 'Manager', string> }>('/swarm');
  const status = useStatus();
  const address = status.data?.Quorum.Managers.find(({ Reachable }) => Reachable)?.Addr;
  if (data === undefined || address === undefined) return <Loading error={error ?? status.error} />;
  return (
    <div className="stack">
      Start Ruche on the new machine, and run one of these commands there. Keep the tokens secret.
      {(['Worker', 'Manager'] as const).map((role) => (
        <div className="field" key={role}>
          <small>{role}</small>
          <Command text={commandLine(COMMAND.join, '--token', data.JoinTokens[role], address)} />
        </div>
      ))}
    </div>
  );
}
