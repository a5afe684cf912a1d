import { Link } from 'wouter';
import { COMMAND } from '../../src/commands/names.ts';
import { useApi, v1 } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { count, sentence } from '../data/format.ts';
import type { DomainForecast, Risk } from '../data/types.ts';
import { Badge, Card, Command, Loading, Notice, Table } from './basics.tsx';
import { NodeLink, ServiceLink } from './objects.tsx';

/** The overview tries the loss of each node only up to this many nodes times tasks, which takes about two seconds. */
const MAX_AUTOMATIC_WORK = 100_000;
const RESILIENCE_MS = 60_000;
const PREVIEW_MS = 10_000;
const LISTED_RISKS = 5;

const riskLabels: Record<Risk['Kind'], string> = {
  blocked: 'Blocked drain',
  failover: 'Failover',
  quorum: 'Quorum lost',
  data: 'Data unavailable',
  down: 'Service down',
  unplaced: 'Fewer replicas',
  ingress: 'Domains unreachable',
};

const RiskBadge = ({ risk }: { risk: Risk }) => (
  <Badge tone={risk.Critical ? 'bad' : 'warn'} label={riskLabels[risk.Kind]} />
);

const RiskText = ({ risk }: { risk: Risk }) => (
  <>
    {risk.ServiceID ? risk.Message : sentence(risk.Message)}. <span className="muted">{risk.Fix}</span>
  </>
);

const Caveat = ({ names }: { names: readonly string[] }) =>
  names.length > 0 && (
    <p className="muted">
      Tasks of {count(names.length, 'service')} are missing now. This assumes that those with a node start.
    </p>
  );

function ExternalDomains({ domains = [] }: { domains: readonly DomainForecast[] | undefined }) {
  const external = domains.filter(({ Outcome }) => Outcome === 'depends');
  return (
    external[0] && (
      <p className="muted">
        For {count(external.length, 'domain')}, {external[0].Reason}.
      </p>
    )
  );
}

/** Shows whether the cluster survives the loss of any one node. */
export function ResilienceCard() {
  const { nodes, tasks } = useCluster();
  return (
    <Card title="If a node fails">
      {nodes.length * tasks.length <= MAX_AUTOMATIC_WORK ? (
        <WeakNodes />
      ) : (
        <div className="stack">
          Trying the loss of each node takes a while in a cluster of this size. Use the command, or preview one failure
          on the map.
          <Command text={COMMAND.whatIf} />
        </div>
      )}
    </Card>
  );
}

function WeakNodes() {
  const { nodes, services } = useCluster();
  const readyNodes = nodes.filter(({ State }) => State === 'ready').length;
  // A failover finishes after its node is down, so the analysis is repeated when the missing tasks have started.
  const shortServices = services.filter(({ RunningTasks, DesiredTasks }) => RunningTasks < DesiredTasks).length;
  const { data, error } = useApi(v1('GET /resilience', { query: { recent: true } }), {
    everyMs: RESILIENCE_MS,
    version: `${readyNodes} ${services.length} ${shortServices}`,
  });
  if (data === undefined || error) return <Loading error={error} />;
  const rows = data.Nodes.flatMap((node) =>
    node.Risks.map((risk, index) => ({ ID: `${node.ID} ${index}`, node, risk })),
  );
  return (
    <>
      <Table
        rows={rows.sort((a, b) => Number(b.risk.Critical) - Number(a.risk.Critical))}
        step={LISTED_RISKS}
        empty={`The cluster survives the loss of any one of its ${count(data.NodesTried, 'node')}.`}
        columns={{
          Node: ({ node }) => <NodeLink id={node.ID} />,
          Effect: ({ risk }) => <RiskBadge risk={risk} />,
          Details: ({ risk }) => <RiskText risk={risk} />,
          Map: ({ node }) => <Link href={`/map?lose=${node.ID}`}>Preview</Link>,
        }}
      />
      <ExternalDomains domains={data.Domains} />
      <Caveat names={data.Unconverged} />
    </>
  );
}

function useFailurePreview(nodeId: string) {
  return useApi(v1('GET /what-if', { query: { lose: [nodeId] } }), { everyMs: PREVIEW_MS });
}

/** Shows what the failure of one node would do. */
export function FailurePreview({ nodeId }: { nodeId: string }) {
  const { serviceById } = useCluster();
  const { data, error } = useFailurePreview(nodeId);
  if (data === undefined || error) return <Loading error={error} />;
  return (
    <>
      {data.Risks.map((risk) => (
        <Notice key={risk.Message} tone={risk.Critical ? 'bad' : 'warn'}>
          <RiskText risk={risk} />
        </Notice>
      ))}
      <Card title={`If ${data.Lost.join(', ')} fails`} aside={data.Risks.length === 0 && 'Nothing is lost'}>
        <Table
          rows={data.Services}
          empty="No task is affected."
          columns={{
            Service: ({ ID, Name }) => {
              const service = serviceById.get(ID);
              return service ? <ServiceLink service={service} /> : Name;
            },
            Running: ({ Before, After }) => `${Before} → ${After}`,
            'Moves to': ({ Destinations }) => Destinations.map(({ Name, Tasks }) => `${Name} (${Tasks})`).join(', '),
            Note: ({ Interrupted, Unplaced }) => {
              if (Unplaced > 0) return sentence(`${count(Unplaced, 'task')} cannot be placed`);
              return Interrupted ? 'It is unavailable until its tasks have restarted' : '';
            },
          }}
        />
        <ExternalDomains domains={data.Domains} />
        <Caveat names={data.Unconverged} />
      </Card>
    </>
  );
}

/** Marks a node's card on the map with its part in the failure of the node `lostId`. */
export function FailureMark({ lostId, nodeId }: { lostId: string; nodeId: string }) {
  const { data } = useFailurePreview(lostId);
  if (nodeId === lostId) return <Badge tone="bad" label="Assumed lost" />;
  const destinations = data?.Services.flatMap(({ Destinations }) => Destinations) ?? [];
  const tasks = destinations.filter(({ ID }) => ID === nodeId).reduce((total, { Tasks }) => total + Tasks, 0);
  return tasks > 0 && <Badge tone="busy" label={`Takes ${count(tasks, 'task')}`} />;
}
