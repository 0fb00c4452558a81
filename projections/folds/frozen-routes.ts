import type { RouteKey, ServiceId } from '../../src/vocabulary/brand.ts';
import type { RouteView } from '../views.ts';
import type { ChangeWatcher, RouteReader } from './routes.ts';

/**
 * The routes as they were before a large transaction, for readers while it is folded in slices. Copy on write: only the
 * routes and services that the transaction changes are kept here.
 */
export class FrozenRoutes implements RouteReader, ChangeWatcher {
  readonly size: number;
  readonly digest: string;
  readonly #live: RouteReader;
  readonly #routes = new Map<
    string,
    { row: RouteView | undefined; number: number | undefined; history: ReturnType<RouteReader['history']> }
  >();
  readonly #services = new Map<ServiceId, { rows: readonly RouteView[]; next: number }>();

  constructor(live: RouteReader, digest: string) {
    this.#live = live;
    this.size = live.size;
    this.digest = digest;
  }

  beforeChange(key: RouteKey, service: ServiceId | undefined): void {
    const live = this.#live;
    if (!this.#routes.has(key))
      this.#routes.set(key, { row: live.get(key), number: live.numberOf(key), history: live.history(key) });
    if (service !== undefined && !this.#services.has(service))
      this.#services.set(service, { rows: live.ofService(service), next: live.nextNumber(service) });
  }

  get(key: RouteKey): RouteView | undefined {
    const kept = this.#routes.get(key);
    return kept ? kept.row : this.#live.get(key);
  }

  numberOf(key: RouteKey): number | undefined {
    const kept = this.#routes.get(key);
    return kept ? kept.number : this.#live.numberOf(key);
  }

  history(key: string): ReturnType<RouteReader['history']> {
    const kept = this.#routes.get(key);
    return kept ? kept.history : this.#live.history(key);
  }

  ofService(service: ServiceId): readonly RouteView[] {
    return this.#services.get(service)?.rows ?? this.#live.ofService(service);
  }

  eachOf(service: ServiceId): Iterable<RouteView> {
    return this.ofService(service);
  }

  keysOf(service: ServiceId): readonly RouteKey[] {
    return this.ofService(service).map(({ key }) => key);
  }

  countOf(service: ServiceId): number {
    return this.#services.get(service)?.rows.length ?? this.#live.countOf(service);
  }

  byNumber(service: ServiceId, number: number): RouteView | undefined {
    return this.ofService(service).find(({ id }) => id === number);
  }

  meaningsOf(service: ServiceId, number: number): readonly RouteKey[] {
    return this.#live.meaningsOf(service, number).filter((key) => this.numberOf(key) !== undefined);
  }

  withPrefixes(service: ServiceId, source: string | null, dest: string | null): readonly RouteView[] {
    return this.ofService(service).filter((row) => row.source_cidr === source && row.dest_cidr === dest);
  }

  nextNumber(service: ServiceId): number {
    return this.#services.get(service)?.next ?? this.#live.nextNumber(service);
  }
}
