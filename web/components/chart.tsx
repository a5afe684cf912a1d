import { useEffect, useRef } from 'react';
import Plot from 'uplot';
import { bytes, clock, cores } from '../data/format.ts';
import type { NodeSample, TaskSample } from '../data/types.ts';

const HEIGHT = 140;
/** These colors are legible in both themes, so a change of theme needs no redraw. */
const axis = { stroke: '#7d8390', font: '11px Inter', grid: { stroke: '#80808022', width: 1 }, ticks: { show: false } };
const metrics = {
  NanoCPUs: { format: cores, color: '#e8930c', minimum: 1e7, steps: {} },
  MemoryBytes: {
    format: bytes,
    color: '#4f8ff7',
    minimum: 2 ** 20,
    steps: { incrs: Array.from({ length: 50 }, (_, power) => 2 ** power) },
  },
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

export default function Chart({
  samples,
  field,
  replicasAt,
}: {
  samples: readonly (NodeSample | TaskSample)[];
  field: keyof typeof metrics;
  replicasAt?: ((time: string) => number) | undefined;
}) {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const element = box.current;
    if (element === null) return;
    const { format, color, minimum, steps } = metrics[field];
    const size = () => ({ width: element.clientWidth, height: HEIGHT });
    const options: Plot.Options = {
      ...size(),
      legend: { show: false },
      cursor: { show: false },
      scales: { y: { range: (_plot, _min, max) => [0, Math.max(minimum, 1.15 * max)] } },
      series: [{}, { stroke: color, fill: `${color}22`, width: 2, points: { show: false } }],
      axes: [
        { ...axis, size: 24, space: 100, values: (_plot, ticks) => ticks.map((tick) => clock(tick * 1_000)) },
        { ...axis, ...steps, size: 68, values: (_plot, ticks) => ticks.map(format) },
      ],
    };
    const data: Plot.AlignedData = [
      samples.map(({ Time }) => Date.parse(Time) / 1_000),
      samples.map((sample) => sample[field]),
    ];
    if (replicasAt !== undefined) addReplicas(options);
    const replicas = replicasAt === undefined ? [] : [samples.map(({ Time }) => replicasAt(Time))];
    const plot = new Plot(options, [...data, ...replicas] as Plot.AlignedData, element); // The first list is still the times.
    const observer = new ResizeObserver(() => plot.setSize(size()));
    observer.observe(element);
    return () => {
      observer.disconnect();
      plot.destroy();
    };
  }, [samples, field, replicasAt]);
  return <div ref={box} className="chart" role="img" aria-label="Usage in the last hour" />;
}
