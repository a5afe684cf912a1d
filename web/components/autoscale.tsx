import { USAGE_MS, useApi, v1 } from '../data/api.ts';
import { clock, sentence } from '../data/format.ts';
import type { ServiceSummary } from '../data/types.ts';
import { Card, Loading, Notice, Table } from './basics.tsx';
import { Usage } from './usage.tsx';

const HOUR_MS = 3_600_000;

/** Shows the usage of an autoscaled service with its replica count, and the decisions behind that count. */
export function AutoscaledUsage({ service: { ID, Version, DesiredTasks } }: { service: ServiceSummary }) {
  const { data, error } = useApi(v1('GET /services/{id}/autoscale', { id: ID }), {
    everyMs: USAGE_MS,
    version: `${Version} ${DesiredTasks}`,
  });
  if (data === undefined) return <Loading error={error} />;
  const { Min, Max, Replicas, Targets, Obstacle, Decisions } = data;
  // Only the latest decisions are kept, so the count is unknown long before the first of them.
  const knownSince = Math.min(Date.now() - HOUR_MS, Date.parse(Decisions[0]?.At ?? '') || Number.POSITIVE_INFINITY);
  const replicasAt = (time: string) => {
    if (Date.parse(time) < knownSince) return null;
    return Decisions.find(({ At }) => Date.parse(At) > Date.parse(time))?.From ?? Replicas;
  };
  const targets = Targets.map(({ Resource, Percent }) => `${Percent}% ${Resource === 'cpu' ? 'CPU' : Resource}`);
  return (
    <>
      <Usage kind="service" id={ID} replicasAt={replicasAt} />
      <Card title="Autoscaling" aside={`${Min} to ${Max} replicas at ${targets.join(' and ')}`}>
        {Obstacle && <Notice tone="warn">{Obstacle}</Notice>}
        <Table
          rows={Decisions.map((decision) => ({ ...decision, ID: `${decision.At} ${decision.To}` })).reverse()}
          empty="The number of replicas has not changed yet."
          step={5}
          columns={{
            Time: ({ At }) => (
              <time className="muted" title={At}>
                {clock(At)}
              </time>
            ),
            Replicas: ({ From, To }) => `${From} → ${To}`,
            Reason: ({ Reason }) => sentence(Reason),
          }}
        />
      </Card>
    </>
  );
}
