import { lazy } from 'react';
import { useApi, v1 } from '../data/api.ts';
import { bytes } from '../data/format.ts';
import { Boundary, Card, Loading } from './basics.tsx';
import { MissingNodes, RangeChoice, useRange } from './usage.tsx';

const Chart = lazy(() => import('./chart.tsx'));

/** Charts the size of a volume. */
export function VolumeSize({ recordId: id }: { recordId: string }) {
  const range = useRange();
  const request = v1('GET /volume-records/{id}/usage', { id, query: { window: range.seconds } });
  const { data, error } = useApi(request, { everyMs: range.everyMs });
  const [first, last] = [data?.Samples[0], data?.Samples.at(-1)];
  const change = first && last && last.SizeBytes - first.SizeBytes;
  const trend = change ? `, ${bytes(Math.abs(change))} ${change > 0 ? 'more' : 'less'} than at the start` : '';
  return (
    <>
      <RangeChoice note="" />
      <Card title="Size" aside={last && bytes(last.SizeBytes) + trend}>
        {data === undefined && <Loading error={error} />}
        {data?.Samples.length === 0 && (
          <p className="empty chart">No samples yet. Its node measures it while a task runs.</p>
        )}
        {data && last && (
          <Boundary>
            <Chart samples={data.Samples} stepSeconds={data.StepSeconds} range={range} field="SizeBytes" />
          </Boundary>
        )}
        <MissingNodes missing={data?.Missing ?? []} />
      </Card>
    </>
  );
}
