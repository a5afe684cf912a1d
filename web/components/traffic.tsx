import { lazy, useMemo } from 'react';
import { formatList } from '../../src/base/index.ts';
import { USAGE_MS, useApi, v1 } from '../data/api.ts';
import { milliseconds, perSecond } from '../data/format.ts';
import type { IngressStatus, ServiceSummary } from '../data/types.ts';
import { Badge, Boundary, Card, Loading } from './basics.tsx';
import { SlowPaths } from './slow-paths.tsx';
import { MissingNodes, RangeChoice, useDeployments, useRange, useRemovedNodes } from './usage.tsx';

const Chart = lazy(() => import('./chart.tsx'));

type Route = IngressStatus['Routes'][number];
/** The ID of a service, or the name of a stack. */
type Subject = { service: string } | { stack: string };

const charts = [
  { field: 'RequestRate', title: 'Requests', format: perSecond },
  { field: 'ErrorRate', title: 'Errors (5xx)', format: perSecond },
  { field: 'MedianResponseMs', title: 'Median response time', format: milliseconds },
  { field: 'P99ResponseMs', title: '99th percentile', format: milliseconds },
] as const;

/** Shows the URLs of some services and the requests to them, or nothing if they have no routes. */
export function Traffic({ subject, services }: { subject: Subject; services: readonly ServiceSummary[] }) {
  const { data: status } = useApi(v1('GET /ingress'), { everyMs: USAGE_MS });
  const names = new Set(services.map(({ Name }) => Name));
  const routes = status?.Routes.filter(({ Service, Withheld }) => names.has(Service) && !Withheld) ?? [];
  if (status === undefined || routes.length === 0) return null;
  return (
    <>
      <Card title="URLs" aside={!status.Enabled && 'The ingress is disabled'}>
        {routes.map((route) => (
          <div key={route.Host + route.Path} className="row">
            <RouteAddress route={route} status={status} />
            {route.Tasks === 0 && (
              <Badge tone="bad" label={route.Omitted ? 'Left out by a proxy' : 'No task is ready'} />
            )}
          </div>
        ))}
      </Card>
      <Charts subject={subject} />
      {'stack' in subject && <SlowPaths stack={subject.stack} />}
    </>
  );
}

function Charts({ subject }: { subject: Subject }) {
  const range = useRange();
  const { marks, note } = useDeployments(range, subject);
  const query = { window: range.seconds };
  const request =
    'stack' in subject
      ? v1('GET /stacks/{name}/traffic', { name: subject.stack, query })
      : v1('GET /services/{id}/traffic', { id: subject.service, query });
  const { data, error } = useApi(request, { everyMs: range.everyMs });
  const removed = useRemovedNodes(range);
  // A removed node has taken its samples with it. As with a node that is down, a sum of zero is then unknown.
  const samples = useMemo(
    () => data?.Samples.filter(({ Time, RequestRate }) => RequestRate > 0 || Date.parse(Time) > removed.untilMs) ?? [],
    [data, removed.untilMs],
  );
  if (data === undefined) return <Loading error={error} />;
  const { StepSeconds, Missing } = data;
  const last = range.name === 'hour' ? samples.at(-1) : undefined;
  return (
    <>
      {/* The page of a service has this choice above its other charts. */}
      {'stack' in subject && <RangeChoice note={note} />}
      <div className="columns">
        {charts.map(({ field, title, format }) => (
          <Card key={field} title={title} aside={last?.[field] !== undefined && format(last[field])}>
            <Boundary>
              {samples.length > 0 ? (
                <Chart {...{ samples, stepSeconds: StepSeconds, range, field, marks }} />
              ) : (
                <p className="empty chart">
                  {Missing.length > 0
                    ? 'No samples are available.'
                    : 'No samples yet. Nodes take one every 10 seconds.'}
                </p>
              )}
            </Boundary>
            <MissingNodes missing={Missing} />
            {removed.names.length > 0 && (
              <small>This omits any requests to removed nodes: {formatList(removed.names)}.</small>
            )}
          </Card>
        ))}
      </div>
    </>
  );
}

export function RouteAddress({ route, status }: { route: Route; status: IngressStatus }) {
  const { Host, Path, Certificate, Passthrough } = route;
  const [scheme, port, defaultPort] =
    Certificate || Passthrough ? ['https', status.HTTPSPort, 443] : ['http', status.HTTPPort, 80];
  const url = `${scheme}://${Host}${port === defaultPort ? '' : `:${port}`}${Path}`;
  if (Host.startsWith('*')) return <span className="name">{url}</span>;
  return (
    <a className="name" href={url} target="_blank" rel="noreferrer">
      {url}
    </a>
  );
}
