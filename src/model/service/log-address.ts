/** The log drivers that send a container's output to a collector. */
export const SHIPPING_LOG_DRIVERS = ['fluentd', 'gelf', 'journald', 'syslog'] as const;
export type ShippingLogDriver = (typeof SHIPPING_LOG_DRIVERS)[number];

export type LogAddress =
  | { readonly protocol: 'tcp' | 'tls' | 'udp'; readonly host: string; readonly port: number }
  | { readonly protocol: 'unix' | 'unixgram'; readonly path: string };

const drivers: Readonly<Record<ShippingLogDriver, { schemes: readonly string[]; fallback: string; port?: number }>> = {
  fluentd: { schemes: ['', 'tcp', 'tls', 'unix'], fallback: '127.0.0.1', port: 24_224 },
  gelf: { schemes: ['tcp', 'udp'], fallback: '' },
  journald: { schemes: ['unixgram'], fallback: 'unixgram:///run/systemd/journal/socket' },
  syslog: { schemes: ['tcp', 'tcp+tls', 'udp', 'unix', 'unixgram'], fallback: 'unixgram:///dev/log', port: 514 },
};

/** A socket path has only plain characters, and fits into `sockaddr_un`. */
const SOCKET_PATH = /^\/[\w./@+-]{1,106}$/;
const HOST_AND_PORT = /^(?:\[([\da-f:.]+)\]|([\w.-]*))(?::(\d+))?\/?$/i;

export function isShippingLogDriver(name: string): name is ShippingLogDriver {
  return Object.hasOwn(drivers, name);
}

/** Parses the option `<driver>-address`, with Docker's defaults. Returns `undefined` if the driver cannot use it. */
export function parseLogAddress(driver: ShippingLogDriver, text = ''): LogAddress | undefined {
  const { schemes, fallback, port: defaultPort } = drivers[driver];
  const [, scheme = '', rest = ''] = /^(?:([a-z+]+):\/\/)?(.*)$/s.exec(text || fallback) ?? [];
  if (!schemes.includes(scheme)) return undefined;
  if (scheme === 'unix' || scheme === 'unixgram')
    return SOCKET_PATH.test(rest) ? { protocol: scheme, path: rest } : undefined;
  const match = HOST_AND_PORT.exec(rest);
  const port = Number(match?.[3] ?? defaultPort);
  if (match === null || !(port >= 1 && port <= 65_535)) return undefined;
  const protocol = scheme === 'udp' ? 'udp' : scheme.endsWith('tls') ? 'tls' : 'tcp';
  return { protocol, host: match[1] || match[2] || '127.0.0.1', port };
}

/** The names of the syslog facilities, indexed by their codes (RFC 5424). Codes 12 to 15 have no name in Docker. */
const facilities = [
  ...'kern user mail daemon auth syslog lpr news uucp cron authpriv ftp 12 13 14 15'.split(' '),
  ...'local0 local1 local2 local3 local4 local5 local6 local7'.split(' '),
];

/** Returns the code of a syslog facility that is given by name or number. The default is `daemon`. */
export function parseSyslogFacility(text = ''): number | undefined {
  const code = /^\d+$/.test(text) ? Number(text) : facilities.indexOf(text || 'daemon');
  return code in facilities ? code : undefined;
}
