import { expect, test } from 'vitest';
import { describeTraffic, TrafficRates, trafficSeries } from './traffic.ts';

const reading = (serviceId: string, ok: number, failed: number, meanResponseMs: number) => {
  const requests = new Map(Object.entries({ '2xx': ok, '5xx': failed }));
  return { serviceId, stack: 'shop', requests, meanResponseMs };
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
