/** Read-only checks behind `ruche doctor` (`host`) and `ruche network doctor` (`network`), and the probes that a running node reuses. */

export { type Finding, formatFindings } from './findings.ts';
export { engineRestart, examine } from './host/checks.ts';
export { examineNetworks } from './network/examine.ts';
export { warnOfNarrowWay } from './network/path-mtu.ts';
export { examineRuleKinds, tproxyProbe } from './network/rule-kinds.ts';
