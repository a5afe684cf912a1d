import { createHash } from 'node:crypto';
import type { Instant } from '../../base/index.ts';
import { addUsage } from '../../model/index.ts';

const SERIES_PREFIX = 'HTTP';
const HOUR_MS = 3_600_000;

/** What one proxy has counted for one service. */
export interface TrafficReading {
  readonly serviceId: string;
  readonly stack: string;
  /** The number of finished requests by status class, such as `5xx`. */
  readonly requests: ReadonlyMap<string, number>;
  readonly meanResponseMs: number | undefined;
}

/** Returns the name under which nodes record the traffic of a service ID or a stack name. It is queried like the ID of a service. */
export function trafficSeries(kind: 'service' | 'stack', id: string): string {
  return SERIES_PREFIX + createHash('sha256').update(`${kind} ${id}`).digest('hex').slice(0, 32);
}

/** The ID of a service has no capital letters. */
export const isTrafficSeries = (name: string): boolean => name.startsWith(SERIES_PREFIX);

/** Converts the values of a point, which may be the sum over several nodes, to requests per second and milliseconds. */
export function describeTraffic([requests = 0, errors = 0, timedRequests = 0, totalMs = 0]: readonly number[]) {
  const perSecond = (perHour: number) => (perHour * 1_000) / HOUR_MS;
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
      series.set(trafficSeries('service', reading.serviceId), values);
      if (reading.stack === '') continue;
      const stack = trafficSeries('stack', reading.stack);
      series.set(stack, addUsage(series.get(stack), values));
    }
    return series;
  }
}

/** The result is padded to the width of a task's sample, which the history and the archive require. */
function ratesBetween(before: TrafficReading, after: TrafficReading, elapsedMs: number): readonly number[] {
  const rate = (status: string) => {
    const increase = (after.requests.get(status) ?? 0) - (before.requests.get(status) ?? 0);
    return (Math.max(0, increase) * HOUR_MS) / Math.max(1, elapsedMs);
  };
  const requests = [...after.requests.keys()].reduce((sum, status) => sum + rate(status), 0);
  const timedRequests = after.meanResponseMs === undefined ? 0 : requests;
  return [requests, rate('5xx'), timedRequests, timedRequests * (after.meanResponseMs ?? 0), 0, 0];
}
