import { expect, test } from 'vitest';
import { meanUsage, RESPONSE_TIME_BUCKETS, responseTimeBucket } from '../../model/index.ts';
import { describeResponseTimes, describeTraffic, histogramSeries, TrafficRates, trafficSeries } from './traffic.ts';

const reading = (serviceId: string, ok: number, failed: number, meanResponseMs: number) => {
  const requests = new Map(Object.entries({ '2xx': ok, '5xx': failed }));
  return { serviceId, stack: 'shop', requests, meanResponseMs, responseTimes: [] };
};

test("a stack's response time is weighted by requests, and a counter that is reset gives no negative rate", () => {
  const rates = new TrafficRates();
  const sample = (...args: Parameters<TrafficRates['sample']>) =>
    describeTraffic(rates.sample(...args).get(trafficSeries('stack', 'shop')) ?? []);
  expect(rates.sample(0, [reading('web', 500, 0, 10), reading('api', 0, 0, 0)]).size).toBe(0);
  const readings = [reading('web', 530, 0, 10), reading('api', 5, 5, 50)];
  expect(sample(10_000, readings)).toEqual({ RequestRate: 4, ErrorRate: 0.5, ResponseMs: 20 });
  expect(sample(20_000, [reading('web', 0, 0, 10)])).toEqual({ RequestRate: 0, ErrorRate: 0 });
});

test('the percentiles of a step are those of all its requests, however they are spread over nodes and samples', () => {
  const sample = (slot: number, count: number, ms: number) => {
    const rates = new TrafficRates();
    const idle = reading('web', 0, 0, 0);
    rates.sample(0, [idle]);
    const responseTimes = Array<number>(RESPONSE_TIME_BUCKETS).fill(0).with(responseTimeBucket(ms), count);
    return { slots: [1 << slot], series: rates.sample(10_000, [{ ...idle, responseTimes }]) };
  };
  const percentiles = (samples: Array<ReturnType<typeof sample>>) => {
    const pointsOf = (name: string) =>
      samples
        .filter(({ series }) => series.has(name))
        .map(({ slots, series }) => ({ age: 0, slots, values: series.get(name) ?? [] }));
    return describeResponseTimes(
      histogramSeries(trafficSeries('stack', 'shop')).map((name) => meanUsage(pointsOf(name))[0]),
    );
  };
  const fast = Array.from({ length: 10 }, (_, slot) => sample(slot, 98, 25));
  expect(percentiles([...fast, sample(0, 5, 2_100)])).toEqual({ MedianResponseMs: 25, P99ResponseMs: 30 });
  expect(percentiles([...fast, sample(0, 20, 2_100)])).toEqual({ MedianResponseMs: 25, P99ResponseMs: 2_100 });
  expect(percentiles([sample(0, 1, 900_000)])).toEqual({ MedianResponseMs: 60_000, P99ResponseMs: 60_000 });
  expect(percentiles([sample(0, 0, 1)])).toEqual({});
});
