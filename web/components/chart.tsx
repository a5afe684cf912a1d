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

export default function Chart({
  samples,
  field,
}: {
  samples: readonly (NodeSample | TaskSample)[];
  field: keyof typeof metrics;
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
    const plot = new Plot(
      options,
      [samples.map(({ Time }) => Date.parse(Time) / 1_000), samples.map((sample) => sample[field])],
      element,
    );
    const observer = new ResizeObserver(() => plot.setSize(size()));
    observer.observe(element);
    return () => {
      observer.disconnect();
      plot.destroy();
    };
  }, [samples, field]);
  return <div ref={box} className="chart" role="img" aria-label="Usage in the last hour" />;
}
