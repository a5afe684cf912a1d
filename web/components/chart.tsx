import { useEffect, useRef } from 'react';
import Plot from 'uplot';
import { bytes, clock, cores, dateTime, milliseconds, perSecond } from '../data/format.ts';

const HEIGHT = 140;
/** These colors are legible in both themes, so a change of theme needs no redraw. */
const axis = { stroke: '#7d8390', font: '11px Inter', grid: { stroke: '#80808022', width: 1 }, ticks: { show: false } };
const byteAxis = {
  format: bytes,
  minimum: 2 ** 20,
  steps: { incrs: Array.from({ length: 50 }, (_, power) => 2 ** power) },
};
const metrics = {
  NanoCPUs: { format: cores, color: '#e8930c', minimum: 1e7, steps: {} },
  MemoryBytes: { ...byteAxis, color: '#4f8ff7' },
  DiskBytes: { ...byteAxis, color: '#1fa3a8' },
  SizeBytes: { ...byteAxis, color: '#1fa3a8' },
  RequestRate: { format: perSecond, color: '#2fa66a', minimum: 0.5, steps: {} },
  ErrorRate: { format: perSecond, color: '#e5484d', minimum: 0.5, steps: {} },
  P99ResponseMs: { format: milliseconds, color: '#c052c9', minimum: 10, steps: {} },
  MedianResponseMs: { format: milliseconds, color: '#8e6cf0', minimum: 10, steps: {} },
};

/** Adds a third series, which is drawn in steps against an axis of its own. */
function addReplicas(options: Plot.Options): void {
  const paths = Plot.paths.stepped?.({ align: 1 });
  options.scales = { ...options.scales, replicas: { range: (_plot, _min, max) => [0, max + 1] } };
  options.series.push({
    scale: 'replicas',
    stroke: axis.stroke,
    width: 1.5,
    dash: [5, 4],
    points: { show: false },
    ...(paths && { paths }),
  });
  options.axes?.push({
    ...axis,
    scale: 'replicas',
    side: 1,
    size: 36,
    grid: { show: false },
    incrs: [1, 2, 5, 10, 20, 50, 100, 500, 2_000],
  });
}

/** A point in time that gets a vertical line, whose tooltip is `text`. */
export interface Mark {
  readonly Time: string;
  readonly text: string;
}

type Sample = { readonly Time: string } & Partial<Record<keyof typeof metrics, number>>;

const secondsOf = ({ Time }: { Time: string }) => Date.parse(Time) / 1_000;

/** Inserts a point without a sample wherever several are missing, so that the line has a gap there. */
function withGaps(samples: readonly Sample[], stepSeconds: number): Array<{ at: number; sample?: Sample }> {
  return samples.flatMap((sample, index) => {
    const at = secondsOf(sample);
    const previous = samples[index - 1];
    const isAfterGap = previous !== undefined && at - secondsOf(previous) > 3 * stepSeconds;
    return isAfterGap ? [{ at: at - stepSeconds }, { at, sample }] : [{ at, sample }];
  });
}

/** Returns the indexes of the values without a neighbor, which a line would not show. */
function isolatedPoints(plot: Plot, series: number): number[] {
  const values = Array.from(plot.data[series] ?? [], (value) => value ?? undefined);
  const has = (index: number) => values[index] !== undefined;
  return [...values.keys()].filter((index) => has(index) && !has(index - 1) && !has(index + 1));
}

function formatTick(seconds: number, rangeName: string): string {
  const date = new Date(seconds * 1_000);
  if (rangeName === 'hour') return clock(date);
  const isMidnight = date.getHours() === 0 && date.getMinutes() === 0;
  return isMidnight ? date.toLocaleDateString('en-GB', { weekday: 'short', day: 'numeric' }) : clock(date).slice(0, 5);
}

function addMarks(plot: Plot, marks: readonly Mark[], from: number, to: number): void {
  for (const mark of marks) {
    const share = (secondsOf(mark) - from) / (to - from);
    if (share < 0 || share > 1) continue;
    const line = document.createElement('div');
    line.className = 'mark';
    line.title = `${dateTime(mark.Time)} ${mark.text}`;
    line.style.left = `${100 * share}%`;
    plot.over.append(line);
  }
}

export default function Chart({
  samples,
  stepSeconds,
  range,
  field,
  marks,
  replicasAt,
}: {
  samples: readonly Sample[];
  stepSeconds: number;
  range: { readonly name: string; readonly seconds: number };
  field: keyof typeof metrics;
  marks?: readonly Mark[] | undefined;
  replicasAt?: ((time: string) => number | null) | undefined;
}) {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const element = box.current;
    if (element === null) return;
    const { format, color, minimum, steps } = metrics[field];
    const points = withGaps(samples, stepSeconds);
    const times = points.map(({ at }) => at);
    const to = Math.max(times.at(-1) ?? 0, Date.now() / 1_000);
    const rangeStart = to - range.seconds;
    // An hour starts at its first sample or mark, so that the chart of a new service is legible.
    const isFitted = range.name === 'hour';
    const markTimes = (marks ?? []).map(secondsOf).filter((at) => at >= rangeStart);
    const from = isFitted ? Math.min(times[0] ?? to, ...markTimes) : rangeStart;
    const size = () => ({ width: element.clientWidth, height: HEIGHT });
    const options: Plot.Options = {
      ...size(),
      legend: { show: false },
      cursor: { show: false },
      scales: { x: { range: [from, to] }, y: { range: (_plot, _min, max) => [0, Math.max(minimum, 1.15 * max)] } },
      series: [
        {},
        { stroke: color, fill: `${color}22`, width: 2, points: { show: false, filter: isolatedPoints, fill: color } },
      ],
      axes: [
        {
          ...axis,
          size: 24,
          space: isFitted ? 100 : 50,
          values: (_plot, ticks) => ticks.map((tick) => formatTick(tick, range.name)),
        },
        { ...axis, ...steps, size: 68, values: (_plot, ticks) => ticks.map(format) },
      ],
    };
    const values = [points.map(({ sample }) => sample?.[field] ?? null)];
    if (replicasAt !== undefined) {
      addReplicas(options);
      values.push(points.map(({ sample }) => (sample === undefined ? null : replicasAt(sample.Time))));
    }
    const plot = new Plot(options, [times, ...values], element);
    addMarks(plot, marks ?? [], from, to);
    const observer = new ResizeObserver(() => plot.setSize(size()));
    observer.observe(element);
    return () => {
      observer.disconnect();
      plot.destroy();
    };
  }, [samples, stepSeconds, range, field, marks, replicasAt]);
  return (
    <div
      ref={box}
      className="chart"
      role="img"
      aria-label={`${field === 'NanoCPUs' || field.endsWith('Bytes') ? 'Usage' : 'Traffic'} in the last ${range.name}`}
    />
  );
}
