// Maps in which a rule looks up a host name, and then its wildcard.

/** The value of a host name that hides a wildcard of the map, but has no value of its own. */
const NO_VALUE = '-';

/**
 * Renders the host names for which `valueFor` has a value. Returns an empty string if there are none.
 *
 * @param hosts The host names and wildcards of all routes.
 */
export function renderHostMap(hosts: Iterable<string>, valueFor: (host: string) => string | undefined): string {
  const lines: string[] = [];
  for (const host of hosts) {
    const hidesWildcard = valueFor(host.replace(/^[^.]+/, '*')) !== undefined;
    const value = valueFor(host) ?? (hidesWildcard ? NO_VALUE : undefined);
    if (value !== undefined) lines.push(`${host} ${value}\n`);
  }
  return lines.join('');
}

/**
 * Returns the rules that set a variable to the value of a host name, or leave it unset.
 *
 * @param lookup.ruleSet The start of each rule, such as `http-request`.
 * @param lookup.host The sample with the host name in lowercase.
 * @param lookup.condition Limits the lookup to some requests.
 */
export function lookUpHost(lookup: {
  readonly ruleSet: string;
  readonly variable: string;
  readonly host: string;
  readonly map: string;
  readonly condition: string;
}): readonly string[] {
  const { ruleSet, variable, host, map, condition } = lookup;
  return [
    `${ruleSet} set-var(${variable}) ${host},map_str(${map}) if ${condition}`,
    `${ruleSet} set-var(${variable}) ${host},regsub(^[^.]+,*),map_str(${map}) if ${condition} !{ var(${variable}) -m found }`,
    `${ruleSet} unset-var(${variable}) if { var(${variable}) -m str -- ${NO_VALUE} }`,
  ];
}
