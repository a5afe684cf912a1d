/** An intentional difference between Ruche's responses and the recorded Docker responses. */
export interface Difference {
  readonly group: string;
  /** Call names or name patterns. Every matching call in the group must differ. */
  readonly calls: readonly (string | RegExp)[];
  /** The mismatches that the player is expected to report. Every mismatch must match one of these. */
  readonly expectedMismatches: readonly (string | RegExp)[];
  readonly reason: string;
  /**
   * Set if the difference depends on the host or on timing. Otherwise the call must differ, or the entry is reported as
   * stale.
   */
  readonly mayMatch?: true;
}

/** The mismatches for a call that Ruche rejects as not implemented. */
export const notImplemented: readonly RegExp[] = [
  /^status: expected \d+ got 501$/,
  /^message: .* got ".*is not implemented yet"$/,
  /^contentType: expected .* got application\/json$/,
];

/** The mismatches for a call that Ruche rejects as invalid, but that Docker accepts although it can never work. */
export const rejectedAsInvalid: readonly RegExp[] = [
  /^status: expected 20[01] got 400$/,
  /^message: expected undefined got "rpc error: code = InvalidArgument desc = (ContainerSpec|TaskSpec|EndpointSpec): .*"$/,
];

export const newerApiReason = 'Ruche supports API 1.24 to 1.51, as used by CLI 28, instead of 1.12 to 1.41';

export const versionHeader = 'header api-version: expected 1.41 got 1.51';
