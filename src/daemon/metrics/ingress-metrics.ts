import { desiredCertificate } from '../../control/index.ts';
import { hostClaims, RESPONSE_TIME_BOUNDS_MS } from '../../model/index.ts';
import type { ServiceTraffic } from '../../node/index.ts';
import { routeNeedsTasks, routeStatuses } from '../../status/index.ts';
import { servicesFor, type View } from '../../store/index.ts';
import { counter, gauge } from './metric.ts';
import type { Metric, Sample } from './text-format.ts';

/** Returns the metrics of the requests that an ingress node has proxied. */
export function trafficMetrics(traffic: readonly ServiceTraffic[]): Metric[] {
  const requests = traffic.flatMap(({ service, stack, requests }) =>
    Array.from(requests, ([code, value]) => ({ labels: { service, stack, code }, value })),
  );
  const responseTimes = traffic.flatMap(({ service, stack, meanResponseMs }) =>
    meanResponseMs === undefined ? [] : [{ labels: { service, stack }, value: meanResponseMs / 1000 }],
  );
  return [
    counter('ruche_ingress_requests_total', 'Number of HTTP requests for a service, by status class', requests),
    gauge(
      'ruche_ingress_response_mean_seconds',
      'Mean time until a task responds, over recent requests',
      responseTimes,
    ),
    {
      name: 'ruche_ingress_response_seconds',
      help: 'Time until a task responds',
      type: 'histogram',
      samples: traffic.flatMap(histogramOf),
    },
  ];
}

/** The proxy counts the responses in each bucket, but does not add up their times. */
function histogramOf({ service, stack, responseTimes }: ServiceTraffic): Sample[] {
  if (responseTimes.length === 0) return [];
  let count = 0;
  const buckets = [...RESPONSE_TIME_BOUNDS_MS.map((ms) => ms / 1_000), '+Inf'].map((bound, index): Sample => {
    count += responseTimes[index] ?? 0;
    return { suffix: '_bucket', labels: { service, stack, le: String(bound) }, value: count };
  });
  return [...buckets, { suffix: '_count', labels: { service, stack }, value: count }];
}

/** Returns the metrics of the certificates that routes use. */
export function certificateMetrics(view: View): Metric[] {
  const hosts = new Set(servicesFor(view, 'status').flatMap(({ Spec }) => hostClaims(Spec).map(({ host }) => host)));
  const expiries: Sample[] = [];
  const renewals: Sample[] = [];
  const failures: Sample[] = [];
  for (const host of hosts) {
    const desired = desiredCertificate(view, host);
    if (desired === undefined) continue;
    const labels = { host, source: desired.source };
    failures.push({ labels, value: desired.failure?.Failures ?? 0 });
    if (desired.served === undefined) continue;
    expiries.push({ labels, value: Math.floor(desired.served.ExpiresAt / 1000) });
    renewals.push({ labels, value: Math.floor(desired.served.RenewAt / 1000) });
  }
  return [
    gauge('ruche_ingress_certificate_expiry_timestamp_seconds', 'Expiry of the certificate of a host name', expiries),
    gauge(
      'ruche_ingress_certificate_renewal_timestamp_seconds',
      'Time at which a certificate is due for renewal',
      renewals,
    ),
    gauge('ruche_ingress_certificate_failures', 'Number of consecutive failures to get a certificate', failures),
  ];
}

/** Returns the number of tasks behind each route that needs any. */
export function routeMetric(view: View): Metric {
  const samples = servicesFor(view, 'status')
    .flatMap((service) => routeStatuses(view, service, () => undefined))
    .filter(routeNeedsTasks)
    .map(({ Host, Path, Service, Stack = '', Tasks }) => ({
      labels: { route: Host + Path, service: Service, stack: Stack },
      value: Tasks,
    }));
  return gauge('ruche_ingress_route_tasks', 'Number of tasks that serve a route', samples);
}
