import { parseDuration } from '../duration.ts';
import { parseSize } from '../labels/option-types.ts';
import { parseLogAddress, parseSyslogFacility, SHIPPING_LOG_DRIVERS, type ShippingLogDriver } from './log-address.ts';

/** The log drivers of the embedded engine, except `none`. */
export const LOG_DRIVERS = ['json-file', 'local', ...SHIPPING_LOG_DRIVERS] as const;
export type LogDriver = (typeof LOG_DRIVERS)[number];

type Options = Readonly<Record<string, string>>;

/** The options that add attributes to each log line. `docker logs --details` shows the attributes. */
export const LOG_ATTRIBUTE_OPTIONS: readonly string[] = ['tag', 'labels', 'labels-regex', 'env', 'env-regex'];

interface OptionRule {
  readonly expected: string;
  readonly accepts: (value: string) => boolean;
}

const size: OptionRule = { expected: 'a size such as 10m', accepts: (value) => parseLogSize(value) !== undefined };
const matching = (pattern: RegExp, expected: string): OptionRule => ({
  expected,
  accepts: (value) => pattern.test(value),
});
const address = (driver: ShippingLogDriver, expected: string): OptionRule => ({
  expected,
  accepts: (value) => parseLogAddress(driver, value) !== undefined,
});
const flag: OptionRule = { expected: 'true or false', accepts: (value) => parseLogFlag(value) !== undefined };
const fileCount = matching(/^0*[1-9]\d*$/, 'a number of 1 or more');
const count = matching(/^\d+$/, 'a number');
const duration: OptionRule = {
  expected: 'a duration such as 1s',
  accepts: (value) => parseDuration(value) !== undefined,
};
const path = matching(/^\//, 'an absolute path on the node');

const modeRules = { mode: matching(/^((non-)?blocking)?$/, 'blocking or non-blocking'), 'max-buffer-size': size };
const fileRules = { 'max-size': size, 'max-file': fileCount, compress: flag, ...modeRules };
const cacheRules = {
  'cache-max-size': size,
  'cache-max-file': fileCount,
  'cache-compress': flag,
  'cache-disabled': matching(/^(0|f|false)$/i, 'false, because logs are shipped from the cache'),
  ...modeRules,
};

/** The other options of each driver. */
const driverRules: Readonly<Record<LogDriver, Readonly<Record<string, OptionRule>>>> = {
  'json-file': fileRules,
  local: fileRules,
  journald: cacheRules,
  syslog: {
    'syslog-address': address(
      'syslog',
      'tcp://, tcp+tls:// or udp:// with HOST:PORT, or unix:// or unixgram:// with a path',
    ),
    'syslog-facility': {
      expected: 'a facility such as local0, or a number from 0 to 23',
      accepts: (value) => parseSyslogFacility(value) !== undefined,
    },
    'syslog-format': matching(/^(rfc3164|rfc5424|rfc5424micro)?$/, 'rfc3164, rfc5424 or rfc5424micro'),
    'syslog-tls-ca-cert': path,
    'syslog-tls-cert': path,
    'syslog-tls-key': path,
    'syslog-tls-skip-verify': flag,
    ...cacheRules,
  },
  gelf: {
    'gelf-address': address('gelf', 'udp://HOST:PORT or tcp://HOST:PORT'),
    'gelf-compression-type': matching(/^(gzip|zlib|none)$/, 'gzip, zlib or none'),
    'gelf-compression-level': matching(/^(-1|\d)$/, 'a number from -1 to 9'),
    'gelf-tcp-max-reconnect': count,
    'gelf-tcp-reconnect-delay': count,
    ...cacheRules,
  },
  fluentd: {
    'fluentd-address': address('fluentd', 'HOST:PORT, tls://HOST:PORT or unix:// with a path'),
    'fluentd-request-ack': flag,
    'fluentd-sub-second-precision': flag,
    'fluentd-async': flag,
    'fluentd-async-connect': flag,
    'fluentd-async-reconnect-interval': duration,
    'fluentd-buffer-limit': size,
    'fluentd-max-retries': count,
    'fluentd-retry-wait': duration,
    ...cacheRules,
  },
};

/** Parses a size such as `10m` or `1.5GB` as bytes. Returns `undefined` unless the size is positive. */
export function parseLogSize(text: string): number | undefined {
  const bytes = parseSize(text.trim()) ?? 0;
  return bytes > 0 ? bytes : undefined;
}

/** Parses a boolean in the spellings that Docker accepts. */
export function parseLogFlag(text: string): boolean | undefined {
  if (/^(1|t|true)$/i.test(text)) return true;
  return /^(0|f|false)$/i.test(text) ? false : undefined;
}

/** Returns the reason why a driver of the embedded engine cannot use these options, or `undefined`. */
export function logOptionsProblem(driver: LogDriver, options: Options): string | undefined {
  const rules = new Map(Object.entries(driverRules[driver]));
  for (const [name, value] of Object.entries(options)) {
    if (LOG_ATTRIBUTE_OPTIONS.includes(name)) continue;
    const rule = rules.get(name);
    if (rule === undefined)
      return `unknown log option ${name}: the ${driver} driver supports ${[...rules.keys(), ...LOG_ATTRIBUTE_OPTIONS].join(', ')}`;
    if (!rule.accepts(value))
      return `invalid value ${JSON.stringify(value)} for log option ${name}: use ${rule.expected}`;
  }
  if (driver === 'gelf' && options['gelf-address'] === undefined)
    return 'the gelf driver requires the log option gelf-address';
  return combinationProblem(options);
}

function combinationProblem(options: Options): string | undefined {
  const has = (prefix: string) => Object.keys(options).some((name) => name.startsWith(prefix));
  if (has('gelf-compression-') && !options['gelf-address']?.startsWith('udp:'))
    return 'the gelf-compression log options require a udp:// address';
  if (has('syslog-tls-') && !options['syslog-address']?.startsWith('tcp+tls:'))
    return 'the syslog-tls log options require a tcp+tls:// address';
  if (has('syslog-tls-cert') !== has('syslog-tls-key'))
    return 'log options syslog-tls-cert and syslog-tls-key require each other';
  if (options['max-buffer-size'] !== undefined && options.mode !== 'non-blocking')
    return 'log option max-buffer-size requires mode=non-blocking';
  if (parseLogFlag(options.compress ?? '') === true && Number(options['max-file']) === 1)
    return 'log option compress requires a max-file of 2 or more, because only rotated files are compressed';
  return undefined;
}
