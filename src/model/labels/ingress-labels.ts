import { COMMAND } from '../../commands/index.ts';
import { forwardAuthType, rateLimitType, responseHeadersType } from './ingress-option-types.ts';
import {
  accessLogType,
  addressListType,
  certificateBundleType,
  dnsZoneType,
  emailType,
  errorPageType,
  exactHostListType,
  floatingAddressType,
  hostListType,
  hostType,
  httpsUrlType,
  nameServerListType,
  nodeLabelType,
  pathPrefixType,
  portType,
  routeTimeoutType,
  routeWaitType,
  secretType,
  tlsType,
} from './ingress-value-types.ts';
import { sizeType } from './option-types.ts';
import { booleanType, choiceType } from './value-types.ts';

/** The protocols in which the proxy can talk to tasks. */
export const routeProtocols = ['http', 'h2c'] as const;

export const LETS_ENCRYPT_DIRECTORY = 'https://acme-v02.api.letsencrypt.org/directory';

const routeOption = { scope: 'service', privilege: 'none', hasGroups: true } as const;
const setting = { scope: 'cluster', privilege: 'none' } as const;

/** The entries of the label registry for HTTP routes and for the proxy that serves them. */
export const ingressLabels = {
  'ruche.http.host': {
    ...routeOption,
    type: hostListType,
    // Validation rejects a value that cannot be parsed.
    privilege: { name: 'host', valuesOf: (text: string) => hostListType.parse(text) ?? [] },
    description:
      'Routes the HTTP requests for these host names to the service. A wildcard such as `*.example.com` stands for one label. Adding the first route or removing the last one replaces the tasks.',
  },
  'ruche.http.port': {
    ...routeOption,
    type: portType,
    description: 'Names the port on which the tasks listen. Every route needs it.',
  },
  'ruche.http.path': {
    ...routeOption,
    type: pathPrefixType,
    default: '/',
    description: 'Limits the route to this path and everything below it.',
  },
  'ruche.http.tls': {
    ...routeOption,
    type: tlsType,
    defaultText: 'the value of ruche.ingress.default-tls',
    description:
      "Selects the certificate: from an ACME CA such as Let's Encrypt, from the cluster's internal CA, or from a secret that contains the chain and the key. HTTP then redirects to HTTPS. With passthrough, TLS goes to the service unopened. With off, the route is served over plain HTTP.",
  },
  'ruche.http.protocol': {
    ...routeOption,
    type: choiceType(routeProtocols),
    default: 'http',
    description:
      'Selects the protocol between the proxy and the tasks: HTTP/1.1 (http), or HTTP/2 without TLS (h2c), which gRPC needs.',
  },
  'ruche.http.sticky': {
    ...routeOption,
    type: booleanType,
    default: 'false',
    description: 'Sets a cookie that keeps a client on one task for as long as that task runs.',
  },
  'ruche.http.timeout': {
    ...routeOption,
    type: routeTimeoutType,
    default: '1m',
    description: 'Sets how long a task may stay silent before or during its response.',
  },
  'ruche.http.wait': {
    ...routeOption,
    type: routeWaitType,
    defaultText: '30s',
    description:
      'Sets how long a request waits while a release, a restart, a drain or an operation on volumes leaves the route without a task. With off, it gets status 503 immediately.',
  },
  'ruche.http.allow': {
    ...routeOption,
    type: addressListType,
    canBeOff: true,
    defaultText: 'all clients',
    description: 'Admits only the clients with these addresses. Others get status 403.',
  },
  'ruche.http.redirect-from': {
    ...routeOption,
    type: exactHostListType,
    privilege: { name: 'host', valuesOf: (text: string) => exactHostListType.parse(text) ?? [] },
    description:
      'Redirects these host names to the first one in `ruche.http.host`, with the same path and query. They get certificates too.',
  },
  'ruche.http.strip-path': {
    ...routeOption,
    type: booleanType,
    default: 'false',
    description: 'Removes `ruche.http.path` from the path of each request, and sends it in `X-Forwarded-Prefix`.',
  },
  'ruche.http.basic-auth': {
    ...routeOption,
    type: secretType,
    canBeOff: true,
    description:
      'Admits only the users in this secret, which has a line `USER:PASSWORD` or `USER:HASH` for each. Others get status 401.',
  },
  'ruche.http.maintenance': {
    ...routeOption,
    type: booleanType,
    default: 'false',
    description: 'Responds with a maintenance page and status 503. The tasks keep running.',
  },
  'ruche.http.compress': {
    ...routeOption,
    type: booleanType,
    defaultText: 'only CSS, JavaScript and SVG',
    description:
      'With true, also compresses HTML, JSON, XML and plain text. The size of a compressed page can reveal a secret in it (BREACH). Before HAProxy 3.0, only true compresses over HTTP/2, where a response that was cut then looks complete. With false, the proxy compresses nothing.',
  },
  'ruche.http.headers': {
    ...routeOption,
    type: responseHeadersType,
    description: "Sets these headers in every response, in place of the task's. An empty value removes a header.",
  },
  'ruche.http.max-body': {
    ...routeOption,
    type: sizeType,
    defaultText: 'no limit',
    description:
      'Refuses a larger request body with status 413. A body of 16 KiB or more must then have a `Content-Length`.',
  },
  'ruche.http.rate-limit': {
    ...routeOption,
    type: rateLimitType,
    defaultText: 'no limit',
    description: 'Limits the requests of each client address on each proxy. Further ones get status 429.',
  },
  'ruche.http.forward-auth': {
    ...routeOption,
    type: forwardAuthType,
    canBeOff: true,
    description:
      'Admits a request only if this service of the same stack responds to its headers with a status of 2xx. That service needs a route to the port.',
  },
  'ruche.ingress.enabled': {
    ...setting,
    type: booleanType,
    default: 'false',
    description: `Runs the HTTP proxy. The command ${COMMAND.ingressEnable} sets this label and the following ones.`,
  },
  'ruche.ingress.node-label': {
    ...setting,
    type: nodeLabelType,
    defaultText: 'all nodes',
    description: 'Runs the proxy only on the nodes that have this label.',
  },
  'ruche.ingress.http-port': {
    ...setting,
    type: portType,
    default: '80',
    description: 'Sets the port on which the proxy serves HTTP.',
  },
  'ruche.ingress.https-port': {
    ...setting,
    type: portType,
    default: '443',
    description: 'Sets the port on which the proxy serves HTTPS.',
  },
  'ruche.ingress.floating-address': {
    ...setting,
    type: floatingAddressType,
    description: 'Keeps this address on one working ingress node, with keepalived.',
  },
  'ruche.ingress.dns-zone': {
    ...setting,
    type: dnsZoneType,
    description: 'Answers DNS queries for this zone and all names in it with the addresses of the healthy proxies.',
  },
  'ruche.ingress.dns-servers': {
    ...setting,
    type: nameServerListType,
    defaultText: 'the three oldest ingress nodes when the zone is enabled',
    description: 'Lists the ingress nodes that are the name servers of the zone.',
  },
  'ruche.ingress.trusted-proxies': {
    ...setting,
    type: addressListType,
    description: "Lists the load balancers in front of the cluster that may report a client's address.",
  },
  'ruche.ingress.proxy-protocol': {
    ...setting,
    type: booleanType,
    default: 'false',
    description: 'Requires the PROXY protocol on the connections from trusted proxies.',
  },
  'ruche.ingress.default-tls': {
    ...setting,
    type: choiceType(['acme', 'internal']),
    default: 'acme',
    description:
      'Selects the certificates of routes without `ruche.http.tls`. Names that ACME cannot validate, such as wildcards without a DNS provider, get internal ones. A lab sets it to internal.',
  },
  'ruche.ingress.acme-directory': {
    ...setting,
    type: httpsUrlType,
    default: LETS_ENCRYPT_DIRECTORY,
    description: 'Selects the ACME CA. Changing it replaces all ACME certificates.',
  },
  'ruche.ingress.acme-email': {
    ...setting,
    type: emailType,
    description: 'Gives the ACME CA a contact address.',
  },
  'ruche.ingress.acme-ca': {
    ...setting,
    type: certificateBundleType,
    defaultText: 'the public CAs',
    description: 'Lists the root certificates that verify the connection to a private ACME server.',
  },
  'ruche.ingress.default-certificate': {
    ...setting,
    type: hostType,
    defaultText: 'a certificate that no client trusts',
    description: 'Serves the certificate of this host name to clients that send no server name, or an unknown one.',
  },
  'ruche.ingress.error-page': {
    ...setting,
    type: errorPageType,
    defaultText: 'a built-in page',
    description: "Replaces the page for the proxy's own errors and for maintenance.",
  },
  'ruche.ingress.access-log': {
    ...setting,
    type: accessLogType,
    defaultText: 'on',
    description: `Keeps each request for \`${COMMAND.logs} --access\`, unless it is off. It can also send them to the node's syslog socket or journal (local), or to a syslog server.`,
  },
} as const;
