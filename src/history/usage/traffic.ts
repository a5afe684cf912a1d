import { createHash } from 'node:crypto';
import type { Instant } from '../../base/index.ts';
import {
  addUsage,
  countSamples,
  RESPONSE_TIME_BUCKETS,
  responseTimeQuantile,
  taskUsageFields,
  type UsagePoint,
} from '../../model/index.ts';

const SERIES_PREFIX = 'HTTP';
const HOUR_MS = 3_600_000;
/** The number of values in any series. */
const WIDTH = taskUsageFields.length;

/** What one proxy has counted for one service. */
export interface TrafficReading {
  readonly serviceId: string;
  readonly stack: string;
  /** The number of finished requests by status class, such as `5xx`. */
  readonly requests: ReadonlyMap<string, number>;
  readonly meanResponseMs: number | undefined;
  /** The number of responses in each `responseTimeBucket`. */
  readonly responseTimes: readonly number[];
}

/** Returns the name under which nodes record the traffic of a service ID or a stack name. It is queried like the ID of a service. */
export function trafficSeries(kind: 'service' | 'stack', id: string): string {
  return SERIES_PREFIX + createHash('sha256').update(`${kind} ${id}`).digest('hex').slice(0, 32);
}

/** Returns the series that hold the histogram of response times for a `trafficSeries`. Each has the next few buckets. */
export function histogramSeries(name: string): string[] {
  return Array.from({ length: Math.ceil(RESPONSE_TIME_BUCKETS / WIDTH) }, (_, part) => `${name}T${part}`);
}

/** Returns the percentiles of one step, from its point in each `histogramSeries`. A series without responses has no point. */
export function describeResponseTimes(parts: ReadonlyArray<UsagePoint | undefined>) {
  const counts = parts.flatMap((point) => {
    // A value is the mean over only those samples in which its series had responses.
    const samples = countSamples(point?.slots ?? [1]);
    return Array.from({ length: WIDTH }, (_, index) => (point?.values[index] ?? 0) * samples);
  });
  const MedianResponseMs = responseTimeQuantile(counts, 0.5);
  const P99ResponseMs = responseTimeQuantile(counts, 0.99);
  return MedianResponseMs === undefined || P99ResponseMs === undefined ? {} : { MedianResponseMs, P99ResponseMs };
}

/** The ID of a service has no capital letters. */
export const isTrafficSeries = (name: string): boolean => name.startsWith(SERIES_PREFIX);

/** Converts the values of a point, which may be the sum over several nodes, to requests per second and milliseconds. */
export function describeTraffic([requests = 0, errors = 0, timedRequests = 0, totalMs = 0]: readonly number[]) {
  const perSecond = (hourly: number) => (hourly * 1_000) / HOUR_MS;
  return {
    RequestRate: perSecond(requests),
    ErrorRate: perSecond(errors),
    ...(timedRequests > 0 && { ResponseMs: Math.round(totalMs / timedRequests) }),
  };
}

/** Turns the counters of a proxy into samples. Their values are per hour, because reports contain whole numbers. */
export class TrafficRates {
  #previous: { readonly at: Instant; readonly services: ReadonlyMap<string, TrafficReading> } | undefined;

  /** Returns the values of each series since the previous call. A service needs two readings. */
  sample(at: Instant, readings: readonly TrafficReading[]): Map<string, readonly number[]> {
    const previous = this.#previous;
    this.#previous = { at, services: new Map(readings.map((reading) => [reading.serviceId, reading])) };
    const series = new Map<string, readonly number[]>();
    for (const reading of readings) {
      const before = previous?.services.get(reading.serviceId);
      if (previous === undefined || before === undefined) continue;
      const values = ratesBetween(before, reading, at - previous.at);
      const histogram = reading.responseTimes.map((count, bucket) =>
        perHour(count - (before.responseTimes[bucket] ?? 0), at - previous.at),
      );
      addSample(series, trafficSeries('service', reading.serviceId), values, histogram);
      if (reading.stack !== '') addSample(series, trafficSeries('stack', reading.stack), values, histogram);
    }
    return series;
  }
}

function addSample(
  series: Map<string, readonly number[]>,
  name: string,
  values: readonly number[],
  histogram: readonly number[],
): void {
  series.set(name, addUsage(series.get(name), values));
  for (const [index, part] of histogramSeries(name).entries()) {
    const buckets = histogram.slice(index * WIDTH, (index + 1) * WIDTH);
    if (buckets.some((rate) => rate > 0)) series.set(part, addUsage(series.get(part), buckets));
  }
}

/** A counter that was reset gives 0. */
function perHour(increase: number, elapsedMs: number): number {
  return (Math.max(0, increase) * HOUR_MS) / Math.max(1, elapsedMs);
}

/** The result is padded to the width of a task's sample, which the history and the archive require. */
function ratesBetween(before: TrafficReading, after: TrafficReading, elapsedMs: number): readonly number[] {
  const rate = (status: string) => {
    const increase = (after.requests.get(status) ?? 0) - (before.requests.get(status) ?? 0);
    return perHour(increase, elapsedMs);
  };
  const requests = [...after.requests.keys()].reduce((sum, status) => sum + rate(status), 0);
  const timedRequests = after.meanResponseMs === undefined ? 0 : requests;
  return [requests, rate('5xx'), timedRequests, timedRequests * (after.meanResponseMs ?? 0), 0, 0];
}
