/**
 * Facts about a connection that other programs cannot erase. They rewrite connection marks, but no rule can clear a conntrack label.
 * Operators number their labels from 0.
 */
import type { NftChain } from '../../kernel/contract.ts';
import { usesCtLabels } from '../../kernel/nft/expressions.ts';

export const LABEL = {
  /** The relay has dialed it to a server. */
  dial: 120,
  /** It came out of a tunnel, for a service with `keep_source`. */
  kept: 121,
  /** Its first packet was taken for the answer to a question that did not pass this host. */
  unseenAnswer: 122,
  /** Rules have seen the real first packet of the connection, so conntrack has not guessed its opener. */
  opened: 123,
  /** The opener's packets have gone directly, past a service. */
  direct: 124,
  /** This host has captured the opener's packets, or has led them into a tunnel. */
  carried: 125,
  /** This end speaks through Arctic: out of a tunnel, or through a socket of the TCP engine. */
  opener: 126,
  answerer: 127,
} as const;

/** A kernel without labels gets only the rules that rely on connection marks. */
export const forKernel = (chains: readonly NftChain[], hasLabels: boolean): readonly NftChain[] =>
  hasLabels
    ? chains
    : chains.map((chain) => ({
        ...chain,
        rules: chain.rules.filter(({ expressions }) => !expressions.some(usesCtLabels)),
      }));
