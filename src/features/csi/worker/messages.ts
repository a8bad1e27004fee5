/**
 * The protobuf schema of the CSI messages and fields that Skep uses. The decoder skips all others. Only the field
 * numbers matter on the wire, so some fields have the names that Skep's objects use. Enums are plain numbers here.
 * Source of the numbers: container-storage-interface/spec csi.proto, version 1.
 */
export const csiMessages = `
  syntax = "proto3";

  message Empty {}
  message Topology { map<string, string> Segments = 1; }

  message Capabilities { repeated Capability capabilities = 1; }
  message Capability { CapabilityKind kind = 1; }
  message CapabilityKind { uint32 type = 1; }

  message VolumeCapability { Empty block = 1; MountVolume mount = 2; AccessMode accessMode = 3; }
  message MountVolume { string fsType = 1; repeated string mountFlags = 2; }
  message AccessMode { uint32 mode = 1; }

  message CreateVolume {
    string name = 1; CapacityRange capacityRange = 2; repeated VolumeCapability volumeCapabilities = 3;
    map<string, string> parameters = 4; map<string, string> secrets = 5;
    TopologyRequirement accessibilityRequirements = 7;
  }
  message CapacityRange { int64 RequiredBytes = 1; int64 LimitBytes = 2; }
  message TopologyRequirement { repeated Topology Requisite = 1; repeated Topology Preferred = 2; }
  message CreatedVolume { Volume volume = 1; }
  message Volume {
    int64 capacityBytes = 1; string volumeId = 2; map<string, string> volumeContext = 3;
    repeated Topology accessibleTopology = 5;
  }
  message DeleteVolume { string volumeId = 1; map<string, string> secrets = 2; }

  message ControllerPublishVolume {
    string volumeId = 1; string nodeId = 2; VolumeCapability volumeCapability = 3;
    map<string, string> secrets = 5; map<string, string> volumeContext = 6;
  }
  message Publication { map<string, string> publishContext = 1; }
  message ControllerUnpublishVolume { string volumeId = 1; string nodeId = 2; map<string, string> secrets = 3; }

  message NodeInfo { string nodeId = 1; int64 maxVolumesPerNode = 2; Topology topology = 3; }
  message NodeStageVolume {
    string volumeId = 1; map<string, string> publishContext = 2; string stagingTargetPath = 3;
    VolumeCapability volumeCapability = 4; map<string, string> secrets = 5; map<string, string> volumeContext = 6;
  }
  message NodePublishVolume {
    string volumeId = 1; map<string, string> publishContext = 2; string stagingTargetPath = 3; string targetPath = 4;
    VolumeCapability volumeCapability = 5; map<string, string> secrets = 7; map<string, string> volumeContext = 8;
  }
  message NodeUnpublishVolume { string volumeId = 1; string targetPath = 2; }
  message NodeUnstageVolume { string volumeId = 1; string stagingTargetPath = 2; }

  service Identity {
    rpc GetPluginCapabilities (Empty) returns (Capabilities);
  }
  service Controller {
    rpc ControllerGetCapabilities (Empty) returns (Capabilities);
    rpc CreateVolume (.CreateVolume) returns (CreatedVolume);
    rpc DeleteVolume (.DeleteVolume) returns (Empty);
    rpc ControllerPublishVolume (.ControllerPublishVolume) returns (Publication);
    rpc ControllerUnpublishVolume (.ControllerUnpublishVolume) returns (Empty);
  }
  service Node {
    rpc NodeGetCapabilities (Empty) returns (Capabilities);
    rpc NodeGetInfo (Empty) returns (NodeInfo);
    rpc NodeStageVolume (.NodeStageVolume) returns (Empty);
    rpc NodePublishVolume (.NodePublishVolume) returns (Empty);
    rpc NodeUnpublishVolume (.NodeUnpublishVolume) returns (Empty);
    rpc NodeUnstageVolume (.NodeUnstageVolume) returns (Empty);
  }
`
