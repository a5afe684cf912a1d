import { USAGE_MS, useApi, V1 } from '../data/api.ts';
import { clock, sentence } from '../data/format.ts';
import type { Autoscaling, ServiceSummary } from '../data/types.ts';
import { Card, Loading, Notice, Table } from './basics.tsx';
import { Usage } from './objects.tsx';

/** Shows the usage of an autoscaled service with its replica count, and the decisions behind that count. */
export function AutoscaledUsage({ service: { ID, Version, DesiredTasks } }: { service: ServiceSummary }) {
  const path = `/services/${ID}`;
  const { data, error } = useApi<Autoscaling>(`${V1}${path}/autoscale`, {
    everyMs: USAGE_MS,
    version: `${Version} ${DesiredTasks}`,
  });
  if (data === undefined) return <Loading error={error} />;
  const { Min, Max, Replicas, Targets, Obstacle, Decisions } = data;
  const replicasAt = (time: string) => Decisions.find(({ At }) => Date.parse(At) > Date.parse(time))?.From ?? Replicas;
  const targets = Targets.map(({ Resource, Percent }) => `${Percent}% ${Resource === 'cpu' ? 'CPU' : Resource}`);
  return (
    <>
      <Usage path={path} replicasAt={replicasAt} />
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
