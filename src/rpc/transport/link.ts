/** A connection that carries bytes, in order, or closes: TLS, or memory. */
export interface Link {
  /** Takes the bytes over; they leave in order. */
  write(bytes: Uint8Array): void;
  /** Written, and not yet taken by the network. */
  readonly waitingBytes: number;
  /** Closes once all that was written has left. */
  end(): void;
  /** Closes now; what waits is lost. */
  destroy(): void;
  /** Takes nothing more from the network until told to: for who passes its bytes on. */
  hold?(isHeld: boolean): void;
  /** Set once, in the turn in which the link was made. */
  listen(listener: LinkListener): void;
}

export interface LinkListener {
  /** The bytes may be kept. */
  readonly data: (piece: Buffer) => void;
  /** Once, whoever closed it. */
  readonly closed: (reason: string) => void;
}
