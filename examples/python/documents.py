"""Shopping carts as JSON documents, whose parts change without a read of the whole.

A cart is one key. Each change is one command, so two requests that change different lines never overwrite each other.

- The lines are members of an object and no elements of an array. So each command here can run twice with the same result.
  JSON.NUMINCRBY and JSON.ARRAPPEND cannot.
- No text of a user becomes a part of a path: a merge patch names the product, and a filter gets only a number.
- A failover can lose the last changes. A cart expires 7 days after its last change.
"""

import json
from typing import Any, cast

from connection import Cluster, connect

CART_TTL_S = 7 * 24 * 3600

# The script sets the document and its expiry together. The patch may be null for a product, so the cart is made first.
CHANGE = """
redis.call('JSON.SET', KEYS[1], '$', '{"lines":{}}', 'NX')
redis.call('JSON.MERGE', KEYS[1], '$.lines', ARGV[1])
redis.call('EXPIRE', KEYS[1], ARGV[2])
"""


class Cart:
    def __init__(self, cluster: Cluster, user: str) -> None:
        self.cluster = cluster
        self.key = f"cart:{user}"

    def put(self, product: str, count: int, cents: int) -> None:
        """Sets how many of a product the cart has, and the price of one."""
        self._change({product: {"product": product, "count": count, "cents": cents}})

    def remove(self, product: str) -> None:
        """Takes a product out of the cart."""
        self._change({product: None})

    def total_cents(self) -> int:
        """Returns the price of all lines."""
        return sum(line["count"] * line["cents"] for line in self._select("$.lines.*"))

    def dearer_than(self, cents: int) -> list[str]:
        """Returns the products of which one costs more than this. The server applies the filter."""
        return self._select(f"$.lines[?(@.cents > {cents:d})].product")

    def _change(self, patch: dict[str, Any]) -> None:
        self.cluster.execute_command("EVAL", CHANGE, 1, self.key, json.dumps(patch), CART_TTL_S)

    def _select(self, path: str) -> list[Any]:
        # A path with $ answers with a list of its matches. There is none without a cart.
        return cast(list[Any] | None, self.cluster.json().get(self.key, path)) or []


def main() -> None:
    cart = Cart(connect(), "ada")
    cart.put("tea", 2, 450)
    cart.put("kettle", 1, 2900)
    cart.put("cup", 4, 600)
    cart.remove("cup")
    print(f"Total: {cart.total_cents()} cents")
    print(f"Above 1000 cents: {', '.join(cart.dearer_than(1000))}")


if __name__ == "__main__":
    main()
