import type { SwarmSpec } from '../cluster/cluster.ts';
import { modelError } from '../errors.ts';
import type { NodeId } from '../ids.ts';
import { labelValue } from '../labels/lookup.ts';
import type { Node } from '../node/node.ts';

/** Every proxy responds to requests for this path itself, so that load balancers can check it. */
export const HEALTH_PATH = '/.well-known/ruche/health';

/** Every proxy responds to the HTTP-01 challenges below this path (RFC 8555, section 8.3). */
export const ACME_CHALLENGE_PATH = '/.well-known/acme-challenge/';

/** The prefix length of an ingress network that is created while the proxy is enabled, and its number of addresses. */
export const ROUTED_INGRESS_PREFIX_LENGTH = 20;
export const ROUTED_INGRESS_ADDRESSES = 2 ** (32 - ROUTED_INGRESS_PREFIX_LENGTH);

/** How the HTTP proxy of each ingress node listens. */
export interface ProxySettings {
  readonly HttpPort: number;
  readonly HttpsPort: number;
  /** The load balancers that may report a client's address, in CIDR notation. */
  readonly TrustedProxies: readonly string[];
  /** Whether trusted proxies start each connection with a PROXY protocol header. */
  readonly ProxyProtocol: boolean;
  /** The value of `ruche.ingress.access-log`. */
  readonly AccessLog?: string;
  /** The template of the proxy's own responses, in HTML. */
  readonly ErrorPage?: string;
  /** The host name whose certificate a client gets if no other one matches. */
  readonly DefaultCertificate?: string;
  /** The thumbprint of the ACME account. It is not a label, so only the record of the ingress network has it. */
  readonly AcmeThumbprint?: string;
  /** The IPv4 address that one ingress node holds at a time. */
  readonly FloatingAddress?: string;
  /** The nodes that may hold the floating address. Only the record of the ingress network has them. */
  readonly Candidates?: readonly FloatingCandidate[];
  /** The name of the DNS zone that the ingress nodes serve. */
  readonly ZoneName?: string;
  /** The content of that zone. Only the record of the ingress network has it. */
  readonly Zone?: DnsZone;
  /** The nodes' addresses that lie in an allowed or trusted range. Only the ingress network's record has them. */
  readonly NodeAddresses?: readonly string[];
}

export interface FloatingCandidate {
  readonly ID: NodeId;
  readonly IsDrained: boolean;
}

export interface DnsZone {
  readonly Name: string;
  /** The nodes whose addresses are in the answers while they are healthy and not drained. */
  readonly Nodes: readonly ZoneNode[];
}

export interface ZoneNode {
  readonly ID: NodeId;
  /** The public addresses: at most one for each IP version. */
  readonly Addresses: readonly string[];
  readonly IsDrained: boolean;
  readonly IsNameServer: boolean;
}

/** The response to a DNS-01 challenge, which is a TXT record at `_acme-challenge.NAME` (RFC 8555, section 8.4). */
export interface DnsChallenge {
  readonly name: string;
  readonly payload: string;
}

/** Returns the settings of the proxy, or `undefined` if the ingress is disabled. */
export function proxySettings(spec: SwarmSpec | undefined): ProxySettings | undefined {
  if (spec === undefined || !labelValue(spec, 'ruche.ingress.enabled')) return undefined;
  const AccessLog = labelValue(spec, 'ruche.ingress.access-log');
  const FloatingAddress = labelValue(spec, 'ruche.ingress.floating-address');
  const ZoneName = labelValue(spec, 'ruche.ingress.dns-zone');
  const ErrorPage = labelValue(spec, 'ruche.ingress.error-page');
  const DefaultCertificate = labelValue(spec, 'ruche.ingress.default-certificate');
  return {
    HttpPort: labelValue(spec, 'ruche.ingress.http-port'),
    HttpsPort: labelValue(spec, 'ruche.ingress.https-port'),
    TrustedProxies: labelValue(spec, 'ruche.ingress.trusted-proxies') ?? [],
    ProxyProtocol: labelValue(spec, 'ruche.ingress.proxy-protocol'),
    ...(AccessLog !== undefined && { AccessLog }),
    ...(FloatingAddress !== undefined && { FloatingAddress }),
    ...(ZoneName !== undefined && { ZoneName }),
    ...(ErrorPage !== undefined && { ErrorPage }),
    ...(DefaultCertificate !== undefined && { DefaultCertificate }),
  };
}

/** Returns a text that changes with each setting that an administrator chooses. */
export function proxySettingsKey(settings: ProxySettings): string {
  const { HttpPort, HttpsPort, TrustedProxies, ProxyProtocol, AccessLog } = settings;
  // Unset values are left out, because nodes of the previous release must compute the same text.
  const newer = [settings.FloatingAddress, settings.ErrorPage, settings.DefaultCertificate].flatMap(
    (value) => value ?? [],
  );
  return JSON.stringify([HttpPort, HttpsPort, TrustedProxies, ProxyProtocol, AccessLog, ...newer]);
}

/** Whether a node runs the proxy and receives its private keys. Engine labels never count, because nodes choose them. */
export function isIngressNode(spec: SwarmSpec | undefined, node: Node): boolean {
  if (spec === undefined || !labelValue(spec, 'ruche.ingress.enabled')) return false;
  const selector = labelValue(spec, 'ruche.ingress.node-label');
  return selector === undefined || node.Spec.Labels?.[selector.key] === selector.value;
}

/** Throws if the ingress labels of a swarm spec contradict each other. */
export function checkProxySettings(spec: SwarmSpec): void {
  const settings = proxySettings(spec);
  if (settings === undefined) return;
  if (settings.HttpPort === settings.HttpsPort)
    throw modelError('spec-unusable', { reason: 'the ingress needs different ports for HTTP and HTTPS' });
  if (settings.ProxyProtocol && settings.TrustedProxies.length === 0)
    throw modelError('spec-unusable', {
      reason: 'the PROXY protocol is accepted only from trusted proxies: name them with --trusted-proxies',
    });
}
