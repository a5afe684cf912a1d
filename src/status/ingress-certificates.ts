import type { Instant } from '../base/index.ts';
import type { CertificateStatus } from '../contract/index.ts';
import { type DesiredCertificate, describeOverruled, desiredCertificate } from '../control/index.ts';
import { secretNameOf, timestamp } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** What the status of every certificate depends on. */
export interface CertificateContext {
  /** The wall-clock time. */
  readonly now: Instant;
  /** Why an ingress node has rejected a certificate, by host name. */
  readonly rejections: ReadonlyMap<string, string>;
  /** Whether the proxies are ready for ACME challenges. */
  readonly canOrder: boolean;
}

/** Returns `undefined` if no route of the host name uses TLS. */
export function certificateStatus(
  view: View,
  host: string,
  context: CertificateContext,
): CertificateStatus | undefined {
  const desired = desiredCertificate(view, host);
  if (desired === undefined) return undefined;
  const { source, served, failure } = desired;
  const isRetried = failure !== undefined && secretNameOf(source) === undefined;
  return {
    Source: source,
    ...diagnose(desired, context.rejections.get(host), context),
    ...(served && { ExpiresAt: timestamp(served.ExpiresAt) }),
    ...(isRetried && { RetryAt: timestamp(failure.RetryAt) }),
  };
}

/** Returns the most urgent finding. */
function diagnose(
  { source, overruled, origin, served, current, failure }: DesiredCertificate,
  rejection: string | undefined,
  { now, canOrder }: CertificateContext,
): Pick<CertificateStatus, 'State' | 'Problem'> {
  const secret = secretNameOf(source);
  const failing = (Problem: string) => ({ State: 'failing', Problem }) as const;
  const withPrevious = (problem: string) => {
    if (served === undefined) return problem;
    const state = served.ExpiresAt > now ? 'is served until' : 'expired on';
    return `${problem} (the previous certificate ${state} ${dateOf(served.ExpiresAt)})`;
  };
  if (origin === undefined) return failing(withPrevious(`the secret ${secret} does not exist`));
  if (failure !== undefined)
    return failing(withPrevious(secret === undefined ? failure.Reason : `secret ${secret}: ${failure.Reason}`));
  if (current === undefined) {
    const isWaiting = source === 'acme' && !canOrder;
    const problem = isWaiting ? 'the order waits until a proxy runs' : 'the certificate has not been issued yet';
    return { State: 'issuing', Problem: withPrevious(problem) };
  }
  if (rejection !== undefined) return failing(rejection);
  const isDue = current.RenewAt <= now;
  const advice = secret === undefined ? '' : ': name a new secret in ruche.http.tls';
  if (current.ExpiresAt <= now) {
    const Problem = `the certificate expired on ${dateOf(current.ExpiresAt)}${advice}`;
    return { State: secret === undefined ? 'issuing' : 'failing', Problem };
  }
  if (isDue && secret !== undefined)
    return { State: 'expiring', Problem: `the certificate expires on ${dateOf(current.ExpiresAt)}${advice}` };
  return {
    State: isDue ? 'issuing' : 'valid',
    ...(overruled.length > 0 && { Problem: describeOverruled(source, overruled) }),
  };
}

const dateOf = (time: Instant) => new Date(time).toISOString().slice(0, 'YYYY-MM-DD'.length);
