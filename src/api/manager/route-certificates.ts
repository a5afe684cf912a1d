/**
 * Refuses a certificate that the proxies could not serve. They would keep the previous one, although the rotation or the
 * deployment has succeeded.
 */
import { type Instant, messageOf } from '../../base/index.ts';
import { parseServerCertificate } from '../../ca/index.ts';
import { findRouteSecret, type RotationScope } from '../../control/index.ts';
import { clockOffsetMs, httpRoutes, type ServiceSpec, secretNameOf } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { apiError } from '../errors.ts';

/** Returns the host names that get their certificates from each secret, by the secret's name. */
function hostsBySecret(specs: readonly ServiceSpec[]): Map<string, Set<string>> {
  const hosts = new Map<string, Set<string>>();
  for (const { Tls, Hosts } of specs.flatMap(({ Labels }) => httpRoutes(Labels))) {
    const name = secretNameOf(Tls);
    if (name !== undefined) hosts.set(name, new Set([...(hosts.get(name) ?? []), ...Hosts]));
  }
  return hosts;
}

/**
 * Checks the new content of a secret against each host name that would get it.
 *
 * @param data The content in base64.
 * @param now The store time.
 * @throws {RucheError} `route-certificate-unusable`
 */
export function checkRotatedCertificate(
  view: View,
  { replaced, services }: RotationScope,
  data: string,
  now: Instant,
): void {
  const hosts = hostsBySecret(services.map(({ Spec }) => Spec));
  for (const { Spec } of replaced)
    checkCertificate('the new content', data, hosts.get(Spec.Name ?? '') ?? [], now + clockOffsetMs(view));
}

/**
 * Checks the certificates that a deployment gives to host names. One that a host name already has is left out, so that
 * its expiry blocks no release.
 *
 * @param view The store with the secrets that the deployment creates.
 * @param now The store time.
 * @throws {RucheError} `route-certificate-unusable`
 */
export function checkDeployedCertificates(view: View, specs: readonly ServiceSpec[], now: Instant): void {
  for (const [name, hosts] of hostsBySecret(specs)) {
    const users = Array.from(view.find('service', 'routeSecret', name), ({ Spec }) => Spec);
    const added = hosts.difference(hostsBySecret(users).get(name) ?? new Set());
    const data = findRouteSecret(view, name)?.Internal.Data ?? '';
    checkCertificate(`the secret ${name}`, data, added, now + clockOffsetMs(view));
  }
}

function checkCertificate(source: string, data: string, hosts: Iterable<string>, wallTime: Instant): void {
  const text = Buffer.from(data, 'base64').toString();
  for (const host of hosts) {
    try {
      parseServerCertificate(text, host, wallTime);
    } catch (cause) {
      throw apiError('route-certificate-unusable', { source, host, problem: messageOf(cause) });
    }
  }
}
