import { useState } from 'react';
import { Action, Confirm } from '../components/action.tsx';
import { Badge, Command, Loading, Table } from '../components/basics.tsx';
import { Entries } from '../components/entries.tsx';
import { ServiceLink } from '../components/objects.tsx';
import { get, post, useApi, V1 } from '../data/api.ts';
import { useCluster, useStatus } from '../data/cluster.ts';
import { changeFlags, count, quote, sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import { isActive, type Tone } from '../data/states.ts';
import type { Node, NodePlacement, NodeSummary, Service, ServiceSummary } from '../data/types.ts';

type NodeProps = { node: NodeSummary };

export const labelsOf = ({ Labels }: NodeSummary) => Object.entries(Labels).map(([key, value]) => `${key}=${value}`);

async function update({ ID, Version }: NodeSummary, change: Partial<Node['Spec']>): Promise<void> {
  const { Spec } = await get<Node>(`/nodes/${ID}`);
  await post(`/nodes/${ID}/update?version=${Version}`, { ...Spec, ...change });
}

export function NodeActions({ node }: NodeProps) {
  const managers = useCluster().nodes.filter(({ Role }) => Role === 'manager').length;
  const shared = { subject: node.Name, denied: denial.nodes() };
  const name = quote(node.Name);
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
          command={`docker node ${verb.toLowerCase()} ${name}`}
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
            command={`docker node update --availability active ${name}`}
            run={() => update(node, { Availability: 'active' })}
          >
            The node accepts new tasks again. Running tasks do not move back to it.
          </Confirm>
        </Action>
      )}
      {node.Availability !== 'drain' && (
        <Action label="Drain" {...shared}>
          <Confirm
            verb="Drain"
            isDestructive
            command={`docker node update --availability drain ${name}`}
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
      command={['docker node update', ...flags, quote(node.Name)].join(' ')}
      run={() => update(node, { Labels })}
    >
      Tasks leave the node if it no longer meets their constraints.
      <Entries noun="label" entries={entries} onChange={setEntries} />
    </Confirm>
  );
}

function DrainPreview({ node }: NodeProps) {
  const { services, tasksByNode } = useCluster();
  const tasks = Map.groupBy(tasksByNode.get(node.ID)?.filter(isActive) ?? [], (task) => task.ServiceID);
  return (
    <>
      <Table
        rows={services.filter(({ ID }) => tasks.has(ID))}
        empty="The node has no tasks to move."
        columns={{
          Service: (service) => <ServiceLink service={service} />,
          Tasks: ({ ID }) => tasks.get(ID)?.length,
          Outcome: (service) => <DrainOutcome node={node} service={service} />,
        }}
      />
      <small>The preview checks one task of each service. A nearly full cluster may not fit all of them.</small>
    </>
  );
}

function DrainOutcome({ node, service: { ID, Mode, Version } }: NodeProps & { service: ServiceSummary }) {
  const placement = useApi<NodePlacement[]>(`${V1}/services/${ID}/placement`, { version: Version });
  const details = useApi<Service>(`/services/${ID}`, { version: Version });
  const outcome = (tone: Tone, label: string, reason: string) => (
    <>
      <Badge tone={tone} label={label} /> <small>{sentence(reason)}</small>
    </>
  );
  if (Mode.startsWith('global')) return outcome('idle', 'Stops', 'The service is global.');
  if (!placement.data || !details.data) return (placement.error ?? details.error)?.message ?? 'Checking…';
  const { Labels, TaskTemplate } = details.data.Spec;
  const others = placement.data.filter((other) => other.ID !== node.ID);
  const fitting = others.filter(({ Fits }) => Fits).length;
  const hasData = placement.data.some((each) => each.ID === node.ID && each.Volumes);
  if (hasData && Labels?.['ruche.volume.affinity'] === 'require')
    return outcome('bad', 'Cannot move', 'It requires its volumes on this node.');
  if (fitting === 0) return outcome('bad', 'Cannot move', others[0]?.Reasons[0]?.Text ?? 'There is no other node.');
  if (hasData) return outcome('warn', 'Moves without data', 'Its volumes stay on this node.');
  if ((TaskTemplate?.RestartPolicy?.Condition ?? 'any') !== 'any')
    return outcome('warn', 'May stop', 'Its restart policy may prevent a replacement.');
  return outcome('good', 'Moves', `It fits on ${count(fitting, 'other node')}.`);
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
          <Command text={`ruche join --token ${data.JoinTokens[role]} ${quote(address)}`} />
        </div>
      ))}
    </div>
  );
}
