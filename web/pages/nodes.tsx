import { Action } from '../components/action.tsx';
import { Badge, Bar, Card, NotFound, Notice, Page, Search, Stat, Table, useMatcher } from '../components/basics.tsx';
import { Timeline } from '../components/history.tsx';
import { HostControls } from '../components/lab.tsx';
import { Managers, NodeLink, Tasks } from '../components/objects.tsx';
import { DataCard } from '../components/protection.tsx';
import { RebalanceAction } from '../components/rebalance.tsx';
import { Findings } from '../components/remedies.tsx';
import { Usage } from '../components/usage.tsx';
import { USAGE_MS, useApi, v1 } from '../data/api.ts';
import { useCluster, useStatus } from '../data/cluster.ts';
import { findingOfNode } from '../data/findings.ts';
import { bytes, cores, count, sentence, sum } from '../data/format.ts';
import { denial } from '../data/session.ts';
import { isActive, nodeState, roleOf } from '../data/states.ts';
import type { NodeSummary } from '../data/types.ts';
import { JoinCommands, labelsOf, NodeActions } from './node-actions.tsx';

const Labels = ({ node }: { node: NodeSummary }) => (
  <span className="row">
    {labelsOf(node).map((label) => (
      <span className="tag" key={label}>
        {label}
      </span>
    ))}
  </span>
);

export function Nodes() {
  const cluster = useCluster();
  const matches = useMatcher();
  const quorum = useStatus().data?.Quorum;
  const { data } = useApi(v1('GET /usage'), { everyMs: USAGE_MS });
  const samples = new Map(data?.Nodes.map(({ ID, Sample }) => [ID, Sample]));
  const gauge =
    (field: 'NanoCPUs' | 'MemoryBytes' | 'DiskBytes') =>
    ({ ID }: NodeSummary) => {
      const sample = samples.get(ID);
      if (!sample?.[`Total${field}`]) return '–';
      const percent = Math.round((100 * sample[field]) / sample[`Total${field}`]);
      return (
        <span className="gauge">
          <Bar value={percent} max={100} />
          {percent}%
        </span>
      );
    };
  const rows = cluster.nodes.filter((node) =>
    [node.Name, node.Addr, node.Role, nodeState(node).label, ...labelsOf(node)].some(matches),
  );
  return (
    <Page
      title="Nodes"
      about="Filter by name, address, role, state or label."
      actions={
        <>
          <Search label="Filter nodes" />
          <RebalanceAction />
          <Action label="Add a node" subject="" kind="primary" denied={denial.admin()}>
            <JoinCommands />
          </Action>
        </>
      }
    >
      <Card title={count(rows.length, 'node')}>
        <Table
          rows={rows}
          empty="No nodes match."
          columns={{
            Node: ({ ID }) => <NodeLink id={ID} />,
            State: (node) => <Badge {...nodeState(node)} />,
            Role: (node) => roleOf(cluster, node),
            Tasks: ({ ID }) => cluster.tasksByNode.get(ID)?.filter(isActive).length ?? 0,
            CPU: gauge('NanoCPUs'),
            Memory: gauge('MemoryBytes'),
            Disk: gauge('DiskBytes'),
            Labels: (node) => (labelsOf(node).length > 0 ? <Labels node={node} /> : '–'),
          }}
        />
      </Card>
      {quorum && <Managers quorum={quorum} />}
    </Page>
  );
}

export function NodePage({ id }: { id: string }) {
  const cluster = useCluster();
  const node = cluster.nodeById.get(id) ?? cluster.nodes.find(({ Name }) => Name === id);
  if (node === undefined) return <NotFound what="node" />;
  const tasks = cluster.tasksByNode.get(node.ID) ?? [];
  const active = tasks.filter(isActive);
  const reserved = (field: 'NanoCPUs' | 'MemoryBytes', format: typeof bytes) =>
    `${format(sum(active, (task) => task.Reserved?.[field]))} of ${format(node.Resources[field])}`;
  return (
    <Page
      title={node.Name}
      state={nodeState(node)}
      about={
        <span className="row">
          {roleOf(cluster, node)} · {node.Addr}
          <Labels node={node} />
        </span>
      }
      actions={
        <>
          <HostControls name={node.Name} />
          <NodeActions node={node} />
        </>
      }
    >
      {(node.State !== 'ready' || node.Conditions.length > 0) && <NodeFinding node={node} />}
      {node.RuntimeWarning && (
        <Notice tone="warn">{`${node.RuntimeWarning.Message}. ${sentence(node.RuntimeWarning.Fix)}.`}</Notice>
      )}
      <div className="stats facts">
        <Stat label="Tasks" value={active.length} />
        <Stat label="CPU reserved" value={reserved('NanoCPUs', cores)} />
        <Stat label="Memory reserved" value={reserved('MemoryBytes', bytes)} />
      </div>
      <DataCard includes={({ NodeID }) => NodeID === node.ID} />
      <Usage kind="node" id={node.ID} />
      <Tasks tasks={tasks} />
      <Timeline filter={{ node: node.ID }} args={['--node', node.Name]} />
    </Page>
  );
}

/** The remedies of the status take precedence, because they depend on the node's failovers too. */
function NodeFinding({ node }: { node: NodeSummary }) {
  const assessed = useStatus().data?.Nodes.Attention.find(({ ID }) => ID === node.ID);
  return <Findings findings={[findingOfNode({ ...node, Remedies: assessed?.Remedies ?? node.Remedies ?? [] })]} />;
}
