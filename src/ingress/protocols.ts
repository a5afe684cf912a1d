// Before version 3.0, HAProxy ends an HTTP/2 stream normally if its task cuts a response between two chunks, so half of a
// download looks complete. With these versions, a client that also speaks HTTP/1.1 therefore gets that protocol.
import type { Routing } from './plan.ts';

/** The steps inside the proxy have the same defect, in both directions. They use HTTP/2 for gRPC, which notices a cut by itself. */
export const IS_GRPC = '{ req.hdr(content-type) -i -m beg application/grpc }';

/** A TLS server selects the first protocol of its list that the client offers. */
export const PREFER_HTTP2 = 'alpn h2,http/1.1';
const PREFER_HTTP1 = 'alpn http/1.1,h2';

/** Returns a `bind` line for TLS with the protocols that suit the version of HAProxy. */
export function withProtocols(bindLine: string): readonly string[] {
  return ['.if version_atleast(3.0)', `${bindLine} ${PREFER_HTTP2}`, '.else', `${bindLine} ${PREFER_HTTP1}`, '.endif'];
}

/** Returns the host names that prefer HTTP/2 with every version. gRPC needs it, and some of its clients also offer HTTP/1.1. */
export function hostsWithHttp2({ backends }: Routing): ReadonlySet<string> {
  return new Set(backends.flatMap(({ route }) => (route.Protocol === 'h2c' ? route.Hosts : [])));
}
