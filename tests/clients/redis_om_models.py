"""Saves and finds hashes and JSON documents with redis-om, which knows no clusters: redis_om_models.py node PORT."""

import struct

from checks import PORT, check_equal, finish
from redis_om import (
    Coordinates,
    EmbeddedJsonModel,
    Field,
    FindQuery,
    GeoFilter,
    HashModel,
    JsonModel,
    KNNExpression,
    Migrator,
    VectorFieldOptions,
    get_redis_connection,
)
from words import DIMENSIONS, embed

CUSTOMERS = 30
DATABASE = get_redis_connection(url=f"redis://127.0.0.1:{PORT}")
VECTORS = VectorFieldOptions.flat(
    VectorFieldOptions.TYPE.FLOAT32, DIMENSIONS, VectorFieldOptions.DISTANCE_METRIC.COSINE
)


class Customer(HashModel, index=True):
    name: str = Field(index=True)
    email: str = Field(index=True)
    age: int = Field(index=True, sortable=True)
    bio: str = Field(index=True, full_text_search=True)

    class Meta:
        database = DATABASE


class Login(HashModel, index=True):
    user: str = Field(index=True)
    token: str = Field(expire=3600)

    class Meta:
        database = DATABASE


class Address(EmbeddedJsonModel, index=True):
    city: str = Field(index=True)

    class Meta:
        database = DATABASE
        embedded = True


class Shop(JsonModel, index=True):
    name: str = Field(index=True)
    address: Address
    goods: list[str] = Field(index=True)
    rating: float = Field(index=True, sortable=True)
    place: Coordinates = Field(index=True)
    embedding: list[float] = Field(vector_options=VECTORS)
    distance: float | None = Field(None, index=False)

    class Meta:
        database = DATABASE


def names(query: FindQuery) -> list[str]:
    return [model.name for model in query.all()]


def hashes() -> None:
    for number in range(CUSTOMERS):
        bio = "runs marathons" if number % 10 == 0 else "reads books"
        Customer(name=f"c{number}", email=f"c.{number}@example.org", age=20 + number, bio=bio).save()
        check_equal(Customer.find().count(), number + 1, "the count after a save")

    def by_age(*conditions: object) -> list[str]:
        return names(Customer.find(*conditions).sort_by("age"))

    check_equal(by_age(Customer.email == "c.7@example.org"), ["c7"], "a tag with punctuation")
    check_equal(by_age(Customer.age > 21, Customer.age <= 23), ["c2", "c3"], "a range")
    check_equal(by_age((Customer.name == "c9") | (Customer.age < 21)), ["c0", "c9"], "either")
    check_equal(by_age(~(Customer.name == "c1") & (Customer.age < 23)), ["c0", "c2"], "not")
    check_equal(by_age(Customer.name << ["c4", "c5", "nobody"]), ["c4", "c5"], "one of a list")
    check_equal(by_age(Customer.bio % "running"), ["c0", "c10", "c20"], "a stem")
    page = Customer.find().sort_by("-age").page(offset=2, limit=3)
    check_equal([customer.age for customer in page], [47, 46, 45], "a page")

    Customer.find(Customer.name == "c3").first().update(age=99)
    check_equal(by_age(Customer.age > 90), ["c3"], "an update")
    Customer.find(Customer.age >= 25).delete()
    check_equal(by_age(), ["c0", "c1", "c2", "c4"], "what a deletion leaves")


def expiring_fields() -> None:
    """redis-om sets the TTLs of fields only if INFO names Redis 7.4 or later."""
    login = Login(user="ann", token="secret").save()
    for moment in ["a save", "an update"]:
        ttls = DATABASE.httl(login.key(), "user", "token")
        check_equal([ttl > 0 for ttl in ttls], [False, True], f"the fields with a TTL after {moment}")
        login.update(user="bea")


def documents() -> None:
    for name, city, goods, rating, longitude, latitude in [
        ("Leaf House", "Berlin", ["green", "tea"], 4.5, 13.40, 52.52),
        ("Bean Bar", "Berlin", ["black", "coffee"], 3.5, 13.45, 52.50),
        ("Old Kettle", "New York", ["black", "tea"], 4.0, -74.0, 40.71),
    ]:
        place = Coordinates(longitude=longitude, latitude=latitude)
        vector = embed(" ".join(goods))
        Shop(name=name, address=Address(city=city), goods=goods, rating=rating, place=place, embedding=vector).save()

    def best_first(*conditions: object) -> list[str]:
        return names(Shop.find(*conditions).sort_by("-rating"))

    check_equal(best_first(Shop.address.city == "New York"), ["Old Kettle"], "an embedded model")
    check_equal(best_first(Shop.goods << "tea"), ["Leaf House", "Old Kettle"], "an element of a list")
    check_equal(best_first(Shop.goods >> "tea"), ["Bean Bar"], "no such element")
    check_equal(best_first(Shop.name.contains("ettl")), ["Old Kettle"], "an infix")
    near = GeoFilter(longitude=13.41, latitude=52.52, radius=10, unit="km")
    check_equal(best_first(Shop.place == near), ["Leaf House", "Bean Bar"], "a radius")

    vector = struct.pack(f"<{DIMENSIONS}f", *embed("green tea"))
    knn = KNNExpression(k=2, vector_field=Shop.embedding, score_field=Shop.distance, reference_vector=vector)
    nearest = [(shop.name, round(shop.distance, 3)) for shop in Shop.find(knn=knn).all()]
    check_equal(nearest, [("Leaf House", 0), ("Old Kettle", 0.5)], "the nearest vectors")

    shop = Shop.find(Shop.name == "Bean Bar").first()
    shop.update(address__city="Paris")
    check_equal(best_first(Shop.address.city == "Paris"), ["Bean Bar"], "an update")
    Shop.delete(shop.pk)
    check_equal(best_first(), ["Leaf House", "Old Kettle"], "what a deletion leaves")


def main() -> None:
    Migrator().run()
    hashes()
    expiring_fields()
    documents()
    again = Migrator()
    again.detect_migrations()
    check_equal(again.migrations, [], "what a second start has to migrate")
    finish()


if __name__ == "__main__":
    main()
