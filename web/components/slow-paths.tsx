import { useApi, v1 } from '../data/api.ts';
import { count, milliseconds, number } from '../data/format.ts';
import { Card, Loading, Table } from './basics.tsx';
import { useRange } from './usage.tsx';

/** Each request searches the access logs of all ingress nodes. */
const REFRESH_MS = 60_000;

export function SlowPaths({ stack: name }: { stack: string }) {
  const request = v1('GET /stacks/{name}/slow-paths', { name, query: { window: useRange().seconds } });
  const { data, error } = useApi(request, { everyMs: REFRESH_MS });
  return (
    <Card title="Slowest paths" aside={data && data.Requests > 0 && `Of the last ${count(data.Requests, 'request')}`}>
      {data === undefined ? (
        <Loading error={error} />
      ) : (
        <Table
          rows={data.Paths.map((path) => ({ ...path, ID: `${path.Method} ${path.Host}${path.Path}` }))}
          empty="No requests are logged in this range."
          columns={{
            Path: ({ ID }) => <code className="details">{ID}</code>,
            Requests: ({ Requests }) => number(Requests),
            Median: ({ MedianMs }) => milliseconds(MedianMs),
            '99th percentile': ({ P99Ms }) => milliseconds(P99Ms),
          }}
        />
      )}
      {data?.Problems.map((problem) => (
        <small key={problem}>Requests may be missing: {problem}.</small>
      ))}
    </Card>
  );
}
