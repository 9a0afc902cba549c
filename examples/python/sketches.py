"""The statistics of a web site in little memory: new visitors, popular pages and response times.

Each figure is a sketch under its own key, so the figures spread over the cluster. All of them are estimates.

- About one new visitor in a thousand is taken for a known one. A known visitor is not taken for a new one.
- A command that is sent twice counts its view twice, and takes a new visitor for a known one.
- A failover can lose the last views. Do not use these figures for billing.
"""

import uuid

from connection import Cluster, connect
from redis.exceptions import ResponseError

VISITORS = 1_000_000
ERROR_RATE = 0.001
POPULAR_PAGES = 10


class SiteStatistics:
    def __init__(self, cluster: Cluster, site: str) -> None:
        self.cluster = cluster
        self.visitors, self.views, self.popular, self.times = (
            f"site:{site}:{name}" for name in ("visitors", "views", "popular", "times")
        )

    def create(self) -> None:
        """Makes the sketches that are missing. Every process can call this when it starts."""
        for command in [
            ("BF.RESERVE", self.visitors, ERROR_RATE, VISITORS),
            # In 99 of 100 cases, a count is too high by less than a thousandth of all views.
            ("CMS.INITBYPROB", self.views, 0.001, 0.01),
            ("TOPK.RESERVE", self.popular, POPULAR_PAGES, 2000, 7, 0.9),
            ("TDIGEST.CREATE", self.times),
        ]:
            try:
                self.cluster.execute_command(*command)
            except ResponseError as error:
                if "exists" not in str(error):
                    raise

    def record(self, visitor: str, page: str, time_ms: float) -> bool:
        """Counts a view of a page. Returns whether the visitor is new."""
        self.cluster.execute_command("CMS.INCRBY", self.views, page, 1)
        self.cluster.execute_command("TOPK.ADD", self.popular, page)
        self.cluster.execute_command("TDIGEST.ADD", self.times, time_ms)
        return bool(self.cluster.execute_command("BF.ADD", self.visitors, visitor))

    def views_of(self, page: str) -> int:
        """Returns the views of any page, or a little more."""
        return int(self.cluster.execute_command("CMS.QUERY", self.views, page)[0])

    def popular_pages(self) -> list[str]:
        """Returns the pages with the most views, the most popular first."""
        return list(self.cluster.execute_command("TOPK.LIST", self.popular))

    def time_ms(self, quantile: float) -> float:
        """Returns the response time below which this share of the views lies, or NaN if there were none."""
        return float(self.cluster.execute_command("TDIGEST.QUANTILE", self.times, quantile)[0])


def main() -> None:
    cluster = connect()
    site = SiteStatistics(cluster, str(uuid.uuid4()))
    site.create()
    pages = ["/home", "/shop", "/home", "/cart", "/home", "/shop", "/home", "/home", "/shop", "/home"]
    new = sum(site.record(f"visitor-{view % 25}", pages[view % 10], view + 1) for view in range(100))
    print(f"100 views by {new} visitors")
    print(f"Popular pages: {' '.join(site.popular_pages())}")
    print(f"Views of /cart: {site.views_of('/cart')}")
    print(f"95% of the views took less than {site.time_ms(0.95):g} ms")
    for key in (site.visitors, site.views, site.popular, site.times):
        cluster.delete(key)


if __name__ == "__main__":
    main()
