/** Translates the options of Docker's bridge driver, for a network that becomes an overlay network. */
import { own } from '../records.ts';
import type { Place } from './context.ts';

const PREFIX = 'com.docker.network.';

interface Rule {
  /** The values that ask for what an overlay network does anyway. */
  readonly harmless: RegExp;
  /** What to do about any other value. */
  readonly advice: string;
}

const TRUE = /^(1|t|true)$/i;
const FALSE = /^(0|f|false)$/i;
const anyValue: Rule = { harmless: /^/, advice: '' };

const rules: Readonly<Record<string, Rule>> = {
  'bridge.name': anyValue,
  'bridge.default_bridge': { harmless: FALSE, advice: 'remove the option' },
  'bridge.enable_icc': {
    harmless: TRUE,
    advice: 'put the services that must not reach each other on separate networks',
  },
  'bridge.enable_ip_masquerade': { harmless: TRUE, advice: 'to cut the network off, set "internal: true"' },
  'bridge.gateway_mode_ipv4': {
    harmless: /^nat$/,
    advice: 'remove the option, and publish the ports that clients need',
  },
  'bridge.gateway_mode_ipv6': {
    harmless: /^nat$/,
    advice: 'remove the option, and publish the ports that clients need',
  },
  'bridge.host_binding_ipv4': { harmless: /^0\.0\.0\.0$/, advice: 'write the address in each entry of "ports"' },
  'bridge.inhibit_ipv4': { harmless: FALSE, advice: 'to cut the network off, set "internal: true"' },
  container_iface_prefix: { harmless: /^eth$/, advice: 'remove the option' },
  enable_ipv4: { harmless: TRUE, advice: 'remove the option' },
  enable_ipv6: { harmless: FALSE, advice: 'use the key "enable_ipv6" of the network instead' },
};

/** Returns the options that are not those of a bridge. It rejects each bridge option that would change the network's behavior. */
export function withoutBridgeOptions(options: Readonly<Record<string, string>>, place: Place): Record<string, string> {
  const others: Record<string, string> = {};
  for (const [name, value] of Object.entries(options)) {
    const rule = name.startsWith(PREFIX) ? own(rules, name.slice(PREFIX.length)) : undefined;
    if (rule === undefined) others[name] = value;
    else if (rule.harmless.test(value)) place.key(name).note('An overlay network does not need this option.');
    else place.key(name).reject('unsupported', `an overlay network cannot do this; ${rule.advice}`);
  }
  return others;
}
