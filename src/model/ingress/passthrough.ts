/** The rules for routes whose TLS goes to the service unopened. See docs/design/ingress.md#tls-passthrough. */
import { type Feature, LEVEL_0_8 } from '../cluster/feature-level.ts';
import { modelError } from '../errors.ts';
import { findLabel, type Labels, labelInGroup } from '../labels/lookup.ts';
import { OFF } from '../labels/rule.ts';
import { guardsOf, type HttpRoute, httpRoutes, isPassthrough, ROUTE_GUARDS } from './routes.ts';

/** The labels that need no access to the requests. */
const PASSTHROUGH_LABELS: ReadonlySet<string> = new Set([
  'ruche.http.host',
  'ruche.http.port',
  'ruche.http.tls',
  'ruche.http.allow',
  'ruche.http.wait',
]);

export function passthroughFeatures(labels: Labels | undefined): Feature[] {
  return httpRoutes(labels).some(isPassthrough) ? [{ name: 'TLS passthrough', level: LEVEL_0_8 }] : [];
}

/**
 * Checks that everything which some services ask for can take effect beside their passthrough routes.
 *
 * @throws {RucheError} `spec-unusable` if a label or another route needs the proxy to open TLS.
 */
export function checkPassthrough(specs: ReadonlyArray<{ readonly Labels?: Labels }>): void {
  const byHost = new Map<string, HttpRoute>();
  for (const { Labels = {} } of specs)
    for (const route of httpRoutes(Labels).filter(isPassthrough)) {
      checkLabelsOfRoute(Labels, route);
      for (const host of route.Hosts) byHost.set(host, route);
    }
  if (byHost.size === 0) return;
  const others = specs.flatMap(({ Labels }) => httpRoutes(Labels)).filter((route) => !isPassthrough(route));
  for (const route of others)
    for (const host of route.Hosts) {
      const passthrough = byHost.get(host);
      if (passthrough !== undefined) checkNeighbor(host, route, passthrough);
    }
}

function checkLabelsOfRoute(labels: Labels, { Name, Hosts }: HttpRoute): void {
  for (const [label, value] of Object.entries(labels)) {
    const { name = '', group = '' } = findLabel(label) ?? {};
    const isOfRoute = name.startsWith('ruche.http.') && group === Name;
    const isDisabled = value === OFF || value === 'false';
    if (!isOfRoute || isDisabled || PASSTHROUGH_LABELS.has(name)) continue;
    throw modelError('spec-unusable', {
      reason: `${label} cannot take effect, because the ingress passes the TLS of ${Hosts[0]} to the service unopened: remove the label, and configure this in the service`,
    });
  }
}

/** Another route of the same host name gets only plain HTTP. */
function checkNeighbor(host: string, route: HttpRoute, passthrough: HttpRoute): void {
  const cause = `the ingress passes the TLS of ${host} to a service unopened`;
  const subject = `the route ${host}${route.Path}`;
  if (route.Tls !== 'off')
    throw modelError('spec-unusable', {
      reason: `${subject} would get no HTTPS request, because ${cause}: give the route another host name, or set ${labelInGroup('ruche.http.tls', route.Name || undefined)} to off`,
    });
  const guard = guardsOf(route).find((each) => !guardsOf(passthrough).includes(each));
  if (guard !== undefined)
    throw modelError('spec-unusable', {
      reason: `the ${ROUTE_GUARDS[guard]} of ${subject} would not apply to HTTPS, because ${cause}: remove it, and configure it in that service`,
    });
}
