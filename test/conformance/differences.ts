import { type Difference, newerApiReason, versionHeader } from './difference.ts';
import { networkDifferences } from './differences-networks.ts';
import { serviceDifferences } from './differences-services.ts';
import { swarmDifferences } from './differences-swarm.ts';

/** All intentional differences, in group order. */
export const differences: readonly Difference[] = [
  {
    group: 'noswarm',
    calls: ['no swarm: networks list names'],
    expectedMismatches: [/^: 3 items expected, got 0$/],
    reason: 'without an engine, there are no local networks',
    mayMatch: true,
  },
  {
    group: 'noswarm',
    calls: [/^no swarm: ping/],
    expectedMismatches: [
      versionHeader,
      /^header builder-version: expected undefined got [12]$/,
      'header swarm: expected undefined got inactive',
    ],
    reason: `${newerApiReason}; the Swarm and Builder-Version headers match newer engines, and CLI 28 reads them`,
  },
  {
    group: 'protocol',
    calls: ['version', 'method OPTIONS /services'],
    expectedMismatches: [versionHeader],
    reason: newerApiReason,
  },
  {
    group: 'protocol',
    calls: ['version bare'],
    expectedMismatches: ['.ApiVersion: expected "1.41" got "1.51"', '.MinAPIVersion: expected "1.12" got "1.24"'],
    reason: newerApiReason,
  },
  {
    group: 'protocol',
    calls: ['API version too new', 'API version v2.0'],
    expectedMismatches: [/^message: .*Maximum supported API version is 1\.51"$/, versionHeader],
    reason: newerApiReason,
  },
  {
    group: 'protocol',
    calls: ['API version too old', 'API version 1.11', 'API version v1', 'API version 1.12 is served'],
    expectedMismatches: [
      'status: expected 200 got 400',
      /^message: .*Minimum supported API version is 1\.24, please upgrade your client to a newer version"$/,
      'contentType: expected text/plain; charset=utf-8 got application/json',
    ],
    reason: `${newerApiReason}; like newer engines, Ruche returns this error as JSON`,
  },
  ...swarmDifferences,
  ...serviceDifferences,
  ...networkDifferences,
];
