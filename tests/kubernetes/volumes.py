"""Stands in for a provisioner of volumes, and makes the folders that a pod mounts."""

import base64
import re
from pathlib import Path

from api import CORE, Api, Outdated
from helm import NAMESPACE, Document
from sandbox import WORK

CLASSES = ["standard", "fast"]


def add_storage_classes(api: Api) -> None:
    for name in CLASSES:
        annotations = {"storageclass.kubernetes.io/is-default-class": str(name == CLASSES[0]).lower()}
        body = {"metadata": {"name": name, "annotations": annotations}, "provisioner": "test/folders"}
        api.call("POST", "/apis/storage.k8s.io/v1/storageclasses", {**body, "allowVolumeExpansion": True})


def provision(api: Api) -> None:
    """Makes a volume for each claim that has none. All hosts reach it."""
    for claim in api.items(f"{CORE}/persistentvolumeclaims"):
        spec, name, uid = claim["spec"], claim["metadata"]["name"], claim["metadata"]["uid"]
        if "volumeName" in spec:
            continue
        volume = {
            "capacity": spec["resources"]["requests"],
            "accessModes": spec["accessModes"],
            "storageClassName": spec["storageClassName"],
            "claimRef": {"namespace": NAMESPACE, "name": name, "uid": uid},
            "hostPath": {"path": str(WORK / "volumes" / uid)},
        }
        try:
            api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": uid}, "spec": volume})
        except Outdated:
            continue


def field(pod: Document, reference: Document) -> str:
    """Returns a field of a pod, as the downward API does."""
    value = pod
    for key in re.findall(r"(?<=\[')[^']+|\w+", reference["fieldPath"]):
        value = value.get(key) or {}
    return str(value or "")


def files_of(api: Api, pod: Document, source: Document) -> dict[str, bytes]:
    """Returns the files of a volume, or of one source of a projected volume."""
    if "projected" in source:
        parts = [files_of(api, pod, one) for one in source["projected"]["sources"]]
        return {name: contents for part in parts for name, contents in part.items()}
    if one := source.get("configMap"):
        data = api.get(f"{CORE}/configmaps/{one['name']}")["data"]
        paths = {item["key"]: item["path"] for item in one.get("items", [])} or {key: key for key in data}
        return {path: data[key].encode() for key, path in paths.items()}
    if one := source.get("secret"):
        data = api.get(f"{CORE}/secrets/{one['secretName']}")["data"]
        return {name: base64.b64decode(text) for name, text in data.items()}
    if one := source.get("downwardAPI"):
        return {item["path"]: field(pod, item["fieldRef"]).encode() for item in one["items"]}
    if one := source.get("serviceAccountToken"):
        path = f"{CORE}/serviceaccounts/{pod['spec']['serviceAccountName']}/token"
        answer = api.call("POST", path, {"spec": {"expirationSeconds": one["expirationSeconds"]}})
        return {one["path"]: answer["status"]["token"].encode()}
    assert "emptyDir" in source, f"the stand-in knows no such volume: {source}"
    return {}


def prepare(api: Api, pod: Document, volume: Document) -> Path:
    """Returns the folder of a volume, with the present contents of its source. Fails if that has never been there."""
    if claim := volume.get("persistentVolumeClaim"):
        folder = WORK / "volumes" / api.get(f"{CORE}/persistentvolumeclaims/{claim['claimName']}")["spec"]["volumeName"]
        folder.mkdir(parents=True, exist_ok=True)
        return Path(folder)
    folder = WORK / "pods" / pod["metadata"]["uid"] / volume["name"]
    try:
        files = files_of(api, pod, volume)
    except Outdated:
        if not folder.exists():
            raise
        files = {}
    folder.mkdir(parents=True, exist_ok=True)
    for name, contents in files.items():
        (folder / name).write_bytes(contents)
    return Path(folder)
